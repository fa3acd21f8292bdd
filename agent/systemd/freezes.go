package systemd

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/fsnotify/fsnotify"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/linux/unitcgroup"
	"github.com/clusterd/clusterd/unit"
)

// freezes notices when running services are frozen or thawed. Older versions of systemd send no signal for
// that, so the kernel says when to ask. Only the goroutine of [Driver.Watch] uses it.
type freezes struct {
	events *fsnotify.Watcher // nil: systemd can't freeze units here
	files  map[unit.Name]string
}

// watchFreezes runs in the background until ctx ends.
func (d *Driver) watchFreezes(ctx context.Context) freezes {
	f := freezes{files: map[unit.Name]string{}}
	if !onlyCgroupV2() {
		return f
	}
	events, err := fsnotify.NewWatcher()
	if err != nil {
		d.log.Warn("frozen units are not noticed", "error", err)
		return f
	}
	f.events = events
	go func() {
		defer f.events.Close()
		for {
			select {
			case <-ctx.Done():
				return
			case <-f.events.Errors: // a queue that has overflowed
			case e := <-f.events.Events:
				d.noteFreezer(ctx, e.Name)
			}
		}
	}()
	return f
}

// follow watches a unit's cgroup for as long as the unit runs.
func (f freezes) follow(u unit.Name, s agent.Status) {
	if f.events == nil {
		return
	}
	file := ""
	if s.Sub == "running" {
		file = unitcgroup.EventsOf(int(s.MainPID), string(u))
	}
	if was := f.files[u]; was != "" && was != file {
		_ = f.events.Remove(was) // the kernel may have ended the watch
		delete(f.files, u)
	}
	if file != "" && f.events.Add(file) == nil { // also again, since a restart makes another cgroup
		f.files[u] = file
	}
}

// noteFreezer asks systemd about a unit whose cgroup is not as its status says.
func (d *Driver) noteFreezer(ctx context.Context, file string) {
	u := unit.Name(strings.TrimPrefix(filepath.Base(filepath.Dir(file)), "_"))
	events, _ := os.ReadFile(file) // the unit may have ended
	_, known := d.signalsOf([]unit.Name{u})
	if known[u].Frozen == unitcgroup.IsFrozen(events) {
		return
	}
	b, err := d.connected(ctx)
	if err == nil {
		err = d.refresh(ctx, b, []unit.Name{u}, false)
	}
	if err != nil && ctx.Err() == nil {
		d.log.Warn("it is not known whether a unit is frozen", "unit", u, "error", err)
	}
}
