package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
)

// sync waits until a copy to a path of the unit is on the disk. The copy is complete by now, and
// an image need not have the programs for this, so their failure is a warning.
func (c *copying) sync(ctx context.Context, to string) error {
	paths := []string{path.Dir(to)}
	holdsData, err := c.test(ctx, "-d", to, "-o", "-f", to)
	if err != nil {
		return err
	}
	if holdsData { // it may be a link to another file system
		paths = append(paths, to)
	}
	var mounts strings.Builder
	listErr := c.tool(ctx, nil, &mounts, "cat", "/proc/mounts")
	syncErr := c.tool(ctx, nil, io.Discard, "sync", slices.Concat([]string{"-f"}, paths, volumesBelow(mounts.String(), to))...)
	if err := cmp.Or(syncErr, listErr); err != nil && ctx.Err() == nil {
		fmt.Fprintf(c.p.Stderr, "clusterctl: warning: the copy may not be on the disk yet: %v\n", err)
	}
	return ctx.Err()
}

// volumesBelow returns the mount points below dir that can keep data, from the text of /proc/mounts.
func volumesBelow(mounts, dir string) (points []string) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			continue
		}
		point, kind, options := unescape.Replace(fields[1]), fields[2], fields[3]
		within := func(tree string) bool { return strings.HasPrefix(point+"/", strings.TrimSuffix(tree, "/")+"/") }
		inMemory := kind == "tmpfs" || slices.ContainsFunc([]string{"/dev", "/proc", "/sys"}, within)
		if within(dir) && !inMemory && strings.HasPrefix(options, "rw") {
			points = append(points, point)
		}
	}
	return points
}
