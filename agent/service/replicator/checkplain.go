package replicator

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/systemd"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// plainSettle is how long a plain service must keep running on a backup. It has no health check.
	plainSettle    = 10 * time.Second
	plainLookEvery = 200 * time.Millisecond
)

var errEndedEarly = errors.New("the service has ended")

// readPlainCheck completes the check of a service without a container, and says whether a volume
// stands for one of its directories.
func (c *check) readPlainCheck(ctx context.Context, volume string) (uses bool, err error) {
	c.plain, err = c.twin.AsPlain(ctx)
	if err != nil {
		return false, err
	}
	for _, dir := range outermost(c.plain.Directories) {
		if strings.HasPrefix(dir, "/var/lib/") {
			c.volumes[dir] = unit.StateVolume(dir)
			uses = uses || c.volumes[dir] == volume
		}
	}
	return uses, nil
}

// outermost leaves out the directories that are inside another.
func outermost(dirs []string) (outer []string) {
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		if !slices.ContainsFunc(outer, func(above string) bool { return strings.HasPrefix(dir+"/", above+"/") }) {
			outer = append(outer, dir)
		}
	}
	return outer
}

// runPlain starts a plain service on restored directories, and watches it for a while. Its other
// directories are empty ones below scratch.
func (c *check) runPlain(
	ctx context.Context, service, scratch string, restored map[string]string, timeout time.Duration,
) error {
	var replaced []systemd.Replacement
	for i, dir := range outermost(c.plain.Directories) {
		source := cmp.Or(restored[dir], filepath.Join(scratch, strconv.Itoa(i)))
		r, err := replacementOf(dir, source, c.plain.Directories)
		if err != nil {
			return err
		}
		if _, err := os.Lstat(r.Target); errors.Is(err, fs.ErrNotExist) {
			defer os.Remove(r.Target) // systemd makes it as a mount point
		}
		replaced = append(replaced, r)
	}
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.plain.Start(starting, service, replica.Unit, replaced, liveSockets(ctx)); err != nil || c.plain.IsJob {
		return err
	}
	for end := time.Now().Add(plainSettle); time.Now().Before(end); {
		isRunning := c.plain.IsRunning(ctx, service)
		if !backoff.Sleep(ctx, plainLookEvery) {
			return context.Cause(ctx)
		}
		if !isRunning {
			return errEndedEarly
		}
	}
	return nil
}

// replacementOf makes source ready to stand in for dir, with those of all directories that are inside it.
func replacementOf(dir, source string, all []string) (systemd.Replacement, error) {
	if err := os.MkdirAll(source, 0o755); err != nil {
		return systemd.Replacement{}, err
	}
	info, err := os.Lstat(source)
	if err != nil {
		return systemd.Replacement{}, err
	}
	root, err := os.OpenRoot(source) // a backup's links must not lead outside it
	if err != nil {
		return systemd.Replacement{}, err
	}
	defer root.Close()
	for _, inner := range all {
		if below, isInside := strings.CutPrefix(inner, dir+"/"); isInside {
			err = errors.Join(err, root.MkdirAll(below, 0o755))
		}
	}
	target, _ := filepath.EvalSymlinks(dir) // with DynamicUser=, it is a link; while the unit is stopped, it is missing
	owner := info.Sys().(*syscall.Stat_t).Uid
	return systemd.Replacement{Source: source, Target: cmp.Or(target, dir), OwnerID: owner}, err
}

// liveSockets returns the sockets through which a service could reach others, except those of systemd
// that every service needs. A socket of a container is only in the kernel's list of its own network.
func liveSockets(ctx context.Context) (sockets []string) {
	for _, below := range socketsBelow(ctx, "/run") {
		sockets = append(sockets, filepath.Join("/run", below))
	}
	table, _ := os.ReadFile("/proc/net/unix") // most are in /run anyway
	for line := range strings.Lines(string(table)) {
		if _, name, isPath := strings.Cut(strings.TrimSpace(line), " /"); isPath {
			sockets = append(sockets, filepath.Clean("/"+name))
		}
	}
	sockets = slices.DeleteFunc(sockets, func(socket string) bool {
		info, err := os.Lstat(socket)
		isNeeded := socket == "/run/systemd/notify" || slices.ContainsFunc(
			[]string{"/run/systemd/journal/", "/run/systemd/userdb/", "/run/systemd/inaccessible/", "/run/host/"},
			func(dir string) bool { return strings.HasPrefix(socket, dir) })
		return isNeeded || err != nil || info.Mode().Type() != fs.ModeSocket
	})
	return slices.Compact(slices.Sorted(slices.Values(sockets)))
}
