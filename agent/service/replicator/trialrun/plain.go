package trialrun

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

// readPlainService fills in the trial of a service without a container, and says whether a volume
// stands for one of its directories.
func (t *Trial) readPlainService(ctx context.Context, volume string) (uses bool, err error) {
	t.plain, err = t.twin.AsPlain(ctx)
	if err != nil {
		return false, err
	}
	for _, dir := range outermost(t.plain.Directories) {
		if strings.HasPrefix(dir, "/var/lib/") {
			t.Volumes[dir] = unit.StateVolume(dir)
			uses = uses || t.Volumes[dir] == volume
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
func (t *Trial) runPlain(
	ctx context.Context, service, scratch string, restored map[string]string, timeout time.Duration,
) error {
	var replaced []systemd.Replacement
	for i, dir := range outermost(t.plain.Directories) {
		source := cmp.Or(restored[dir], filepath.Join(scratch, strconv.Itoa(i)))
		r, err := replacementOf(dir, source, t.plain.Directories)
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
	if err := t.plain.Start(starting, service, replica.Unit, replaced, liveSockets(ctx)); err != nil || t.plain.IsJob {
		return err
	}
	for end := time.Now().Add(plainSettle); time.Now().Before(end); {
		isRunning := t.plain.IsRunning(ctx, service)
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
