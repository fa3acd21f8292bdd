package healthcheck

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container/health"
)

// journalSocket takes entries in journald's own protocol:
// https://systemd.io/JOURNAL_NATIVE_PROTOCOL
const journalSocket = "/run/systemd/journal/socket"

// LogChange writes into the journal of the container's unit how its health changed, and what
// is done about it. A person who looks there to learn why a unit was killed finds it.
func LogChange(c *runtime.Container, h *store.Health, act string) error {
	return Change{Name: c.Name, Unit: c.Unit, PID: c.Live.PID, Status: h.Status, Why: h.Why(), Act: act}.Log()
}

// Change is the new health of a container or a unit.
type Change struct {
	Name   string
	Unit   string // empty: it belongs to none
	PID    int
	Status health.Status
	Why    string
	Act    string // what is done about it
}

// Log is [LogChange] for any subject.
func (c Change) Log() error {
	priority := 4
	text := c.Name + " is " + string(c.Status)
	switch c.Status {
	case health.Healthy:
		priority = 6
	case health.Starting:
		text = c.Name + " is not healthy yet"
	}
	done := map[string]string{health.Kill: "killed", health.Restart: "restarted", health.Stop: "stopped"}[c.Act]
	if done != "" {
		text += ", so it is " + done
	}
	if c.Why != "" {
		text += ": " + c.Why
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// journald trusts root to say which process an entry is about, and files it under that unit, too. On a
	// busy machine it reads the entry when that process is gone, so the unit is named as well.
	entry := fmt.Appendf(nil, "PRIORITY=%d\nSYSLOG_IDENTIFIER=nsrun\nOBJECT_PID=%d\nMESSAGE=%s\n",
		priority, c.PID, strings.ReplaceAll(text, "\n", " "))
	if c.Unit != "" {
		entry = fmt.Appendf(entry, "OBJECT_SYSTEMD_UNIT=%s\n", c.Unit)
	}
	return unix.Sendto(fd, entry, unix.MSG_NOSIGNAL, &unix.SockaddrUnix{Name: journalSocket})
}
