package healthcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Of returns what is known of a running container's health, which may be nothing yet.
func Of(dir *runtime.Dir, c *runtime.Container) *store.Health {
	if h, err := dir.Health().Read(c); err == nil {
		return h
	}
	return &store.Health{ID: c.ID, Unit: c.Unit, State: c.Health.First()}
}

// ErrTaken says that another process looks after the container now, because it is
// starting or stopping, so that a result doesn't count.
var ErrTaken = errors.New("the container starts or stops")

// Once runs the check that is next for a container, takes its result into h and keeps
// that. It returns what is to be done with the container now. The error is
// [runtime.ErrStopped] when the container has ended, [runtime.ErrFrozen], [ErrTaken], or ctx's,
// which doesn't cut the check short; nothing counts then.
func Once(ctx context.Context, dir *runtime.Dir, c *runtime.Container, h *store.Health) (act string, err error) {
	result, err := run(dir, c, h)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return "", err
	}
	if now, err := dir.Health().Read(c); err == nil && now.Checker != h.Checker && now.Claimed() {
		return "", ErrTaken
	}
	before := h.Status
	if h.State, act = c.Health.Next(h.State, result, c.Created); before != h.Status {
		h.Because = h.Why()
	}
	if err := dir.Health().Write(c.Name, h); err != nil {
		return act, fmt.Errorf("save the health of %s: %w", c.Name, err)
	}
	return act, nil
}

// Try runs the check of a container that has started. The result is not kept, and has no effect.
func Try(dir *runtime.Dir, c *runtime.Container) health.Result {
	result, err := run(dir, c, &store.Health{})
	if err != nil {
		return health.Result{Exit: health.NoExitCode, Output: err.Error()}
	}
	return result
}

// run is one check. A check that can't be run in the container, because the program is
// missing or there is no room for a process, is a failure like any other.
func run(dir *runtime.Dir, c *runtime.Container, h *store.Health) (health.Result, error) {
	command, limit := c.Health.Command(h.State)
	r := health.Result{Start: time.Now()}
	target, err := dir.Hold(c.Name)
	if err != nil {
		return r, err
	}
	defer target.Close()
	if target.ID != c.ID {
		return r, fmt.Errorf("%s: %w", c.Name, runtime.ErrStopped)
	}
	r.Exit, r.Output, err = target.Probe(command, limit, health.OutputBytesMax)
	r.End = time.Now()
	if !c.Live.Alive() {
		return r, fmt.Errorf("%s: %w", c.Name, runtime.ErrStopped)
	}
	switch {
	case err != nil && target.IsFrozen():
		return r, fmt.Errorf("%s: %w", c.Name, runtime.ErrFrozen)
	case errors.Is(err, runtime.ErrTimedOut):
		r.Exit = health.TimedOut
		r.Output = fmt.Sprintf("took longer than %s\n%s", limit, r.Output)
	case err != nil:
		r.Output = err.Error()
	}
	return r, nil
}

// Act does with an unhealthy container what Once says. nsrun is the program.
func Act(dir *runtime.Dir, c *runtime.Container, act, nsrun string) error {
	if now, err := dir.Read(c.Name); errors.Is(err, fs.ErrNotExist) || err == nil && (now.ID != c.ID || now.Live == nil) {
		return nil
	}
	switch {
	case act == health.Kill, act == health.Restart && c.Unit == "":
		return dir.Kill(c.Name, unix.SIGKILL)
	case act == health.Restart:
		return command("systemctl", "--no-block", "restart", c.Unit)
	case act == health.Stop:
		return command(nsrun, "stop", c.Name)
	}
	return nil
}

func command(argv ...string) error {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// SetUp makes sure that something runs the checks of this machine's containers: one
// service for all, which the first container with a check starts after a boot. Where there
// is no systemd nothing runs them, and that is not an error.
func SetUp(dir *runtime.Dir) error {
	var lockErr error
	err := service.Health().Ensure(service.Options{Running: func() bool {
		unlock, err := lock(dir, unix.LOCK_SH|unix.LOCK_NB)
		if err == nil {
			unlock()
		} else if !errors.Is(err, unix.EWOULDBLOCK) {
			lockErr = err
		}
		return err != nil
	}})
	if errors.Is(err, service.ErrNoSystemd) {
		return nil
	}
	return cmp.Or(err, lockErr)
}

// Lock is held by the process that runs the checks of a machine's containers. It waits for the one
// before to end.
func Lock(dir *runtime.Dir) (unlock func(), err error) { return lock(dir, unix.LOCK_EX) }

func lock(dir *runtime.Dir, how int) (unlock func(), err error) {
	if err := os.MkdirAll(dir.Health().Dir(), 0o700); err != nil {
		return nil, err
	}
	return kvfile.Lock(dir.Health().Dir(), unix.O_RDONLY|unix.O_DIRECTORY, how)
}
