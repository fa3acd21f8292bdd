package systemd

import (
	"context"
	"fmt"
	"slices"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
	machineservice "github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/systemd/failures"
	"github.com/clusterd/clusterd/unit"
)

// ServicesChanged implements [failures.Manager].
func (d *Driver) ServicesChanged() <-chan struct{} { return d.servicesChanged }

// Services implements [failures.Manager]. It also learns from the reader of containers' output which
// units are blocked.
func (d *Driver) Services(ctx context.Context, units []unit.Name) (map[unit.Name]failures.Status, error) {
	b, err := d.connected(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	var names []string
	d.mu.Lock()
	for _, u := range units {
		if d.services[unitPath(u)] == nil {
			d.services[unitPath(u)] = new(failedRuns)
		}
		names = append(names, string(u))
	}
	d.mu.Unlock()
	var list []listed
	if err := b.call(ctx, "ListUnitsByPatterns", []string{}, names).Store(&list); err != nil {
		return nil, fmt.Errorf("list per-machine services: %w", err)
	}
	statuses := map[unit.Name]failures.Status{}
	reader := machineservice.Output().ServiceName()
	var readerSays string
	for _, l := range list {
		s, err := b.serviceStatus(ctx, l)
		if err == nil && l.Name == reader && l.Active == "active" {
			err = b.property(ctx, l.Path, serviceIface, "StatusText", &readerSays)
		}
		if err != nil && !isGone(err) {
			return nil, err
		}
		s.Restarts = max(s.Restarts, d.failedRunsOf(l.Path))
		statuses[unit.Name(l.Name)] = s
	}
	d.setBlocked(outputpipe.BlockedIn(readerSays))
	return statuses, nil
}

func (b *bus) serviceStatus(ctx context.Context, l listed) (s failures.Status, err error) {
	s.Active = l.Active
	if unit.Name(l.Name).Type() != "service" || l.Active == "inactive" {
		return s, nil
	}
	if l.Active == "failed" {
		return s, b.property(ctx, l.Path, serviceIface, "Result", &s.Result)
	}
	err = b.property(ctx, l.Path, serviceIface, "NRestarts", &s.Restarts)
	return s, err
}

// setBlocked has the units reported whose output is blocked now, or was before.
func (d *Driver) setBlocked(units []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.blocked
	d.blocked = units
	for _, name := range slices.Concat(before, units) {
		u := unit.Name(name)
		if t := d.tracked[u]; t != nil {
			t.isBlocked = slices.Contains(units, name)
			d.markChanged(u)
		}
	}
}

// failedRuns counts the failures of a service by its signals. systemd counts no restart if a socket or a
// path starts the service again.
type failedRuns struct {
	count     uint32
	hasFailed bool // the last run
}

// noteService takes the changed properties of a unit, which may be a per-machine service.
func (d *Driver) noteService(s *dbus.Signal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	runs := d.services[s.Path]
	if runs == nil || len(s.Body) < 2 {
		return
	}
	hook.Signal(d.servicesChanged)
	properties, _ := s.Body[1].(map[string]dbus.Variant)
	result, hasResult := properties["Result"].Value().(string)
	if !hasResult {
		return
	}
	if result != "success" && !runs.hasFailed {
		runs.count++
	}
	runs.hasFailed = result != "success"
}

func (d *Driver) failedRunsOf(path dbus.ObjectPath) uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if runs := d.services[path]; runs != nil {
		return runs.count
	}
	return 0
}
