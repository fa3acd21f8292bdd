package healthcheck

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container/health"
)

// NotifyStatus makes systemd show the health of a unit's container in systemctl status.
// Where the program itself may speak to systemd, that is left to the program.
func NotifyStatus(c *runtime.Container, h *store.Health) {
	for _, entry := range c.Details.Env {
		if strings.HasPrefix(entry, "NOTIFY_SOCKET=") {
			return
		}
	}
	if c.Unit != "" {
		_ = runtime.NotifySystemd(runtime.SystemNotify, c.Live.PID, "STATUS="+statusText(h)) // for people only
	}
}

// statusText describes a container's health, for people.
func statusText(h *store.Health) string {
	if why := h.Why(); why != "" {
		return strings.ToValidUTF8(string(h.Status)+": "+why, "?")
	}
	return string(h.Status)
}

// Await checks a container that has just been started until it is healthy, and then
// tells systemd, at this socket, that its unit is ready. All others leave the container
// alone meanwhile. When the container ends before that, so does Await; systemd decides
// how long all this may take.
func Await(dir *runtime.Dir, c *runtime.Container, socket, nsrun string) error {
	self, err := store.Self()
	if err != nil {
		return err
	}
	if c.Health.Interval == health.Never {
		c.Health.Interval = 0 // it would never be ready
	}
	for last := ""; ; {
		h := Of(dir, c) // somebody may have checked it by hand
		if h.Status != health.Healthy {
			h.Checker = self
			if act, err := next(dir, c, h); err != nil || act != "" {
				if act != "" {
					_ = LogChange(c, h, act)
				}
				return errors.Join(ignoreEnded(err), Act(dir, c, act, nsrun))
			}
		}
		if text := statusText(h); text != last && h.Status != health.Healthy {
			_ = runtime.NotifySystemd(socket, c.Live.PID, "STATUS="+text)
			last = text
		}
		if h.Status == health.Healthy {
			h.Checker = store.Live{}
			return errors.Join(dir.Health().Write(c.Name, h),
				runtime.NotifySystemd(socket, c.Live.PID, "READY=1\nSTATUS="+statusText(h)))
		}
		if time.Since(c.Created) > askAfter && unitStopping(c.Unit) {
			_ = LogChange(c, h, "")
			// It is told to end by a signal, to which it may be deaf: see Stop.
			return dir.Stop(c.Name, "", -1)
		}
	}
}

// next claims the container, waits until its next check is due and runs that.
func next(dir *runtime.Dir, c *runtime.Container, h *store.Health) (act string, err error) {
	if err := dir.Health().Write(c.Name, h); err != nil {
		return "", err
	}
	end, err := c.Live.Open()
	if err != nil {
		return "", err
	}
	defer unix.Close(end)
	for {
		pause := time.Until(c.Health.Due(h.State, c.Created))
		gone, err := unix.Poll([]unix.PollFd{{Fd: int32(end), Events: unix.POLLIN}}, int((max(pause, 0)+time.Millisecond-1)/time.Millisecond))
		switch {
		case gone > 0:
			return "", runtime.ErrStopped
		case err == nil:
			return Once(context.Background(), dir, c, h)
		case !errors.Is(err, unix.EINTR):
			return "", err
		}
	}
}

// askAfter is how long a start may take before we ask whether systemd still waits for it.
const askAfter = 5 * time.Second

// unitStopping says whether systemd is ending a unit that took too long to start. No
// ExecStop= runs then.
func unitStopping(unit string) bool {
	out, err := exec.Command("systemctl", "show", "--value", "--property=SubState", unit).Output()
	return err == nil && (strings.HasPrefix(string(out), "stop") || strings.HasPrefix(string(out), "final"))
}

// ignoreEnded ignores the error that a container has ended, or is stopped: systemd knows
// more.
func ignoreEnded(err error) error {
	if errors.Is(err, runtime.ErrStopped) || errors.Is(err, ErrTaken) || errors.Is(err, store.ErrUnknown) || errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}
