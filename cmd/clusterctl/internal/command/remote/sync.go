package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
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
	listErr := c.tool(ctx, nil, &mounts, "cat", mounttable.File)
	syncErr := c.tool(ctx, nil, io.Discard, "sync", slices.Concat([]string{"-f"}, paths, volumesBelow(mounts.String(), to))...)
	if err := cmp.Or(syncErr, listErr); err != nil && ctx.Err() == nil {
		fmt.Fprintf(c.p.Stderr, "clusterctl: warning: the copy may not be on the disk yet: %v\n", err)
	}
	return ctx.Err()
}

// volumesBelow returns the mount points below dir that can keep data, from the text of a mount table.
func volumesBelow(mounts, dir string) (points []string) {
	for _, m := range mounttable.Parse(mounts) {
		within := func(tree string) bool { return strings.HasPrefix(m.Point+"/", strings.TrimSuffix(tree, "/")+"/") }
		inMemory := m.Type == "tmpfs" || slices.ContainsFunc([]string{"/dev", "/proc", "/sys"}, within)
		isWritable := strings.HasPrefix(m.Options, "rw") && strings.HasPrefix(m.SuperOptions, "rw")
		if within(dir) && !inMemory && isWritable {
			points = append(points, m.Point)
		}
	}
	return points
}
