package fence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/linux/unitcgroup"
	"github.com/clusterd/clusterd/unit"
)

// systemctlMax keeps a busy systemd from delaying the deadlines of other units.
const systemctlMax = 500 * time.Millisecond

// cgroups is the [Processes] of a real machine. It uses the kernel's freezer directly, because
// systemctl freeze refuses the hybrid hierarchy, and needs a systemd that answers in time.
type cgroups struct {
	root string // of the unified hierarchy
}

func newCgroups() cgroups { return cgroups{unitcgroup.Root()} }

func (c cgroups) Cgroup(u unit.Name) string {
	dir := unitcgroup.Find(c.root, string(u))
	events, _ := os.ReadFile(filepath.Join(dir, "cgroup.events")) // without it, the unit is killed
	if dir == "" || !strings.Contains(string(events), "populated 1") {
		return ""
	}
	return dir
}

func (cgroups) SetFrozen(cgroup string, frozen bool) error {
	value := "0"
	if frozen {
		value = "1"
	}
	err := os.WriteFile(filepath.Join(cgroup, "cgroup.freeze"), []byte(value), 0)
	if _, gone := os.Stat(cgroup); !frozen && errors.Is(gone, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (cgroups) Stopping(ctx context.Context, units []unit.Name) (stopping []unit.Name, answered bool) {
	states, _ := systemctl(ctx, "is-active", units) // it fails if none is active; it is asked again soon
	for i, state := range strings.Fields(states) {
		if i < len(units) && state == "deactivating" {
			stopping = append(stopping, units[i])
		}
	}
	return stopping, states != ""
}

// End kills again after the stop is queued, since systemd may have restarted a unit in between.
func (cgroups) End(ctx context.Context, units []unit.Name) (stopped bool, err error) {
	ran, err := KillNow(ctx, units...)
	toStop, complete := needStop(ctx, units, ran)
	queued := len(toStop) == 0 || queueStop(ctx, toStop)
	_, again := KillNow(ctx, units...)
	if err = errors.Join(err, again); err != nil {
		return false, fmt.Errorf("kill %v: %w", units, err)
	}
	return complete && queued, nil
}

// needStop leaves out units that have ended by themselves: the stop of a finished job would spread to
// the frozen units that require it. If systemd does not answer, it returns only those that had a process.
func needStop(ctx context.Context, units, ran []unit.Name) (toStop []unit.Name, complete bool) {
	if len(ran) == len(units) {
		return ran, true
	}
	said, _ := systemctl(ctx, "is-active", units) // it fails if none is active
	states := strings.Fields(said)
	if len(states) != len(units) {
		return ran, false
	}
	for i, u := range units {
		hasEnded := states[i] == "inactive" || states[i] == "failed"
		if !hasEnded || slices.Contains(ran, u) {
			toStop = append(toStop, u)
		}
	}
	return toStop, true
}

func queueStop(ctx context.Context, units []unit.Name) bool {
	_, err := systemctl(ctx, "stop", units)
	return isQueued(err)
}

// isQueued judges the result of systemctl stop.
func isQueued(err error) bool {
	const notLoaded = 5
	exit, exited := errors.AsType[*exec.ExitError](err)
	return err == nil || exited && exit.ExitCode() == notLoaded
}

func systemctl(ctx context.Context, verb string, units []unit.Name) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, systemctlMax)
	defer cancel()
	return runSystemctl(ctx, verb, units)
}

func runSystemctl(ctx context.Context, verb string, units []unit.Name) (string, error) {
	args := []string{verb, "--no-block", "--"}
	for _, u := range units {
		args = append(args, string(u))
	}
	said, err := exec.CommandContext(ctx, "systemctl", args...).Output()
	return string(said), err
}
