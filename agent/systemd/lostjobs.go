package systemd

import (
	"context"
	"maps"
	"slices"

	"github.com/godbus/dbus/v5"
)

// systemd announces the end of no job while it reloads. But a path or socket unit may queue a start then, which
// replaces a stop of its service. Without a look at the list of jobs, that stop would be awaited for ever.

// listedJob is one line of systemd's list of jobs.
type listedJob struct {
	ID                uint32
	Unit, Type, State string
	Path, UnitPath    dbus.ObjectPath
}

// noteReload is called when systemd has ended a reload.
func (b *bus) noteReload() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reloads++
	if len(b.jobs) > 0 {
		go b.cancelLostJobs(slices.Collect(maps.Keys(b.jobs))...)
	}
}

// cancelLostJobs ends the wait for those of the jobs that systemd no longer has. It ends with the connection.
func (b *bus) cancelLostJobs(awaited ...dbus.ObjectPath) {
	var listed []listedJob
	if b.call(context.Background(), "ListJobs").Store(&listed) != nil {
		return
	}
	for _, path := range awaited {
		if slices.ContainsFunc(listed, func(j listedJob) bool { return j.Path == path }) {
			continue
		}
		// This joins the queue of signals, so that a real result, which has come before the list, counts first.
		removed := &dbus.Signal{Name: managerIface + ".JobRemoved", Body: []any{uint32(0), path, "", "canceled"}}
		b.queue.DeliverSignal(managerIface, "JobRemoved", removed)
	}
}
