package systemd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
)

// listOver is how many units are asked for one by one; for more, all that
// systemd has are listed in one call.
const listOver = 8

// Observe implements agent.Manager.
func (d *Driver) Observe(ctx context.Context, units []unit.Name) (map[unit.Name]agent.State, error) {
	b, err := d.connected(ctx)
	if err != nil {
		return nil, err
	}
	var fresh []unit.Name
	d.mu.Lock()
	for _, u := range units {
		if d.tracked[u] == nil {
			d.track(u)
			fresh = append(fresh, u)
		}
	}
	d.mu.Unlock()
	if err := d.refresh(ctx, b, fresh, false); err != nil {
		for _, u := range fresh {
			d.Forget(u)
		}
		return nil, err
	}
	states := map[unit.Name]agent.State{}
	for _, u := range units {
		s := d.files(u)
		d.mu.Lock()
		if t := d.tracked[u]; t != nil {
			s.Status = t.reported(u)
		}
		d.mu.Unlock()
		states[u] = s
	}
	return states, nil
}

// track begins to listen to a unit's signals. The lock is held.
func (d *Driver) track(u unit.Name) {
	d.tracked[u] = &tracked{isBlocked: slices.Contains(d.blocked, string(u))}
	d.paths[unitPath(u)] = u
	select {
	case d.added <- struct{}{}:
	default:
	}
}

// Forget implements agent.Manager.
func (d *Driver) Forget(u unit.Name) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.tracked, u)
	delete(d.paths, unitPath(u))
}

// refresh reads the status of units from systemd. If a signal came for a unit
// meanwhile, the answer doesn't count, and the unit is read again. For units whose
// state has not changed, details are not read if asKnown is set.
func (d *Driver) refresh(ctx context.Context, b *bus, units []unit.Name, asKnown bool) error {
	for range 10 {
		if len(units) == 0 {
			return nil
		}
		seen, known := d.signalsOf(units)
		if !asKnown {
			known = nil
		}
		statuses, err := b.statuses(ctx, units, known)
		if err != nil {
			return err
		}
		units = d.applyAnswer(units, seen, statuses)
	}
	return nil // what changes that fast is reported by signals
}

// applyAnswer records what systemd answered. Units that a signal came for since seen are
// returned, and left as the signal reported them: the answer may be older than that.
func (d *Driver) applyAnswer(units []unit.Name, seen map[unit.Name]uint64, answer map[unit.Name]agent.Status) (again []unit.Name) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range units {
		t := d.tracked[u]
		switch {
		case t == nil:
		case t.signals != seen[u]:
			again = append(again, u)
		case t.status != answer[u]:
			t.status = answer[u]
			t.countKills(u)
			d.markChanged(u)
		}
	}
	return again
}

// signalsOf returns how many signals came for units, and what they reported.
func (d *Driver) signalsOf(units []unit.Name) (map[unit.Name]uint64, map[unit.Name]agent.Status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen, known := map[unit.Name]uint64{}, map[unit.Name]agent.Status{}
	for _, u := range units {
		if t := d.tracked[u]; t != nil {
			seen[u], known[u] = t.signals, t.status
		}
	}
	return seen, known
}

// listed is one line of systemd's list of units.
type listed struct {
	Name, Description, Load, Active, Sub, Following string
	Path                                            dbus.ObjectPath
	JobID                                           uint32
	JobType                                         string
	JobPath                                         dbus.ObjectPath
}

// statuses asks systemd for units; those it does not have are left out, and no
// details are asked for those that have not changed.
func (b *bus) statuses(ctx context.Context, units []unit.Name, known map[unit.Name]agent.Status) (map[unit.Name]agent.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	var list []listed
	var call *dbus.Call
	if len(units) > listOver {
		call = b.call(ctx, "ListUnitsFiltered", []string{})
	} else {
		patterns := make([]string, len(units))
		for i, u := range units {
			patterns[i] = string(u) // a backslash means itself there, and no name has another pattern character
		}
		call = b.call(ctx, "ListUnitsByPatterns", []string{}, patterns)
	}
	if err := call.Store(&list); err != nil {
		return nil, fmt.Errorf("list units: %w", err)
	}
	wanted := map[unit.Name]bool{}
	for _, u := range units {
		wanted[u] = true
	}
	statuses := map[unit.Name]agent.Status{}
	for _, l := range list {
		u := unit.Name(l.Name)
		if !wanted[u] || l.Load == "not-found" && l.Active == "inactive" {
			continue // named by another unit only
		}
		if k, ok := known[u]; ok && k.Load == l.Load && k.Active == l.Active && k.Sub == l.Sub {
			statuses[u] = k
			continue
		}
		s := agent.Status{Load: l.Load, Active: l.Active, Sub: l.Sub}
		if err := b.details(ctx, u, l.Path, &s); err != nil && !isGone(err) {
			return nil, err
		}
		statuses[u] = s
	}
	return statuses, nil
}

func isGone(err error) bool {
	name := errorName(err)
	return name == "org.freedesktop.DBus.Error.UnknownObject" || isNoSuchUnit(err)
}

func (b *bus) details(ctx context.Context, u unit.Name, path dbus.ObjectPath, s *agent.Status) error {
	var since uint64
	if err := b.property(ctx, path, unitIface, "StateChangeTimestamp", &since); err != nil {
		return err
	}
	s.Since = fromMicros(since)
	if s.Sub == "running" {
		var state string
		if err := b.property(ctx, path, unitIface, "FreezerState", &state); err != nil {
			return err
		}
		apply(s, "FreezerState", dbus.MakeVariant(state))
	}
	iface, names := serviceIface, []string{"MainPID", "ExecMainStartTimestamp", "Result", "ExecMainStatus", "NRestarts"}
	switch u.Type() {
	case "service":
	case "timer":
		iface, names = timerIface, []string{lastTrigger, nextRealtime, nextMonotonic}
	default:
		return nil
	}
	properties := map[string]dbus.Variant{}
	for _, name := range names {
		var v dbus.Variant
		call := b.conn.Object(destination, path).CallWithContext(ctx, "org.freedesktop.DBus.Properties.Get", 0, iface, name)
		if err := call.Store(&v); err != nil {
			return fmt.Errorf("read %s of %s: %w", name, u, err)
		}
		apply(s, name, v)
		properties[name] = v
	}
	applyNext(s, properties)
	return nil
}

func fromMicros(us uint64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(us))
}

// apply records one property; those of no interest are left out.
func apply(s *agent.Status, name string, v dbus.Variant) {
	switch value := v.Value().(type) {
	case string:
		switch name {
		case "ActiveState":
			s.Active = value
		case "SubState":
			s.Sub = value
		case "LoadState":
			s.Load = value
		case "Result":
			s.Result = value
		case "FreezerState":
			s.Frozen = value != "running" && value != "thawing"
		}
	case uint32:
		switch name {
		case "MainPID":
			s.MainPID = value
		case "NRestarts":
			s.Restarts = value
		}
	case int32:
		if name == "ExecMainStatus" {
			s.ExitStatus = value
		}
	case uint64:
		switch name {
		case "ExecMainStartTimestamp":
			s.MainStart = fromMicros(value)
		case "StateChangeTimestamp":
			s.Since = fromMicros(value)
		case lastTrigger:
			s.LastTrigger = fromMicros(value)
		}
	}
}

// listen handles a connection's signals until it ends.
func (d *Driver) listen(b *bus) {
	for s := range b.signals {
		d.signal(b, s)
	}
}

func (d *Driver) signal(b *bus, s *dbus.Signal) {
	switch s.Name {
	case managerIface + ".JobRemoved":
		b.jobRemoved(s)
	case managerIface + ".Reloading":
		if len(s.Body) == 1 {
			b.reloading, _ = s.Body[0].(bool)
		}
		if !b.reloading {
			b.noteReload()
			hook.Signal(d.reloaded)
		}
	case managerIface + ".UnitNew":
		if u, ok := unitOf(s); ok {
			d.update(u, func(s *agent.Status) {
				if !s.Loaded() && !b.reloading {
					*s = agent.Status{Load: "loaded", Active: "inactive", Sub: "dead"}
				}
			})
		}
	case managerIface + ".UnitRemoved":
		if u, ok := unitOf(s); ok {
			d.update(u, func(s *agent.Status) {
				if !b.reloading { // then systemd forgets all units, for a moment
					*s = agent.Status{}
				}
			})
		}
	case changed:
		d.noteService(s)
		d.mu.Lock()
		u, ok := d.paths[s.Path]
		d.mu.Unlock()
		if !ok || len(s.Body) < 2 {
			return
		}
		properties, ok := s.Body[1].(map[string]dbus.Variant)
		if !ok {
			return
		}
		d.update(u, func(s *agent.Status) {
			before := s.Sub
			for name, v := range properties {
				apply(s, name, v)
			}
			if d.nsrun != "" && mayIgnoreTerm(before, s.Sub) {
				go d.stopIgnoringTerm(u)
			}
			applyNext(s, properties)
			s.Load = cmp.Or(s.Load, "loaded")
		})
	}
}

func unitOf(s *dbus.Signal) (unit.Name, bool) {
	if len(s.Body) < 1 {
		return "", false
	}
	name, ok := s.Body[0].(string)
	return unit.Name(name), ok
}

// update changes what is known of a tracked unit.
func (d *Driver) update(u unit.Name, change func(*agent.Status)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.tracked[u]
	if t == nil {
		return
	}
	before := t.status.Sub
	if change(&t.status); t.status.Sub != before {
		t.countKills(u)
	}
	if t.status.Sub == "auto-restart" { // the pause may be too short to be reported
		t.status.PreviousResult = t.status.Result
	}
	t.signals++
	d.markChanged(u)
}

// markChanged makes Watch report a unit. The lock is held.
func (d *Driver) markChanged(u unit.Name) {
	d.unreported[u] = true
	hook.Signal(d.news)
}

// Watch implements agent.Manager.
func (d *Driver) Watch(ctx context.Context, changed func(unit.Name, agent.Status)) error {
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	counting.Go(func() { d.watchKills(ctx) })
	freezes := d.watchFreezes(ctx)
	var last *bus
	for ctx.Err() == nil {
		b, err := d.connected(ctx)
		if err != nil {
			return err
		}
		// Whatever happened while nobody listened.
		d.mu.Lock()
		all := slices.Collect(maps.Keys(d.tracked))
		d.mu.Unlock()
		if err := d.refresh(ctx, b, all, b == last); err != nil {
			return err
		}
		last = b
		d.follow(ctx, b, func(u unit.Name, s agent.Status) {
			changed(u, s)
			freezes.follow(u, s)
		})
	}
	return ctx.Err()
}

// follow passes changes on until the connection ends, or systemd has read all
// units again.
func (d *Driver) follow(ctx context.Context, b *bus, changed func(unit.Name, agent.Status)) {
	for {
		news := map[unit.Name]agent.Status{}
		d.mu.Lock()
		for u := range d.unreported {
			if t := d.tracked[u]; t != nil {
				news[u] = t.reported(u)
			}
		}
		clear(d.unreported)
		d.mu.Unlock()
		for u, s := range news {
			changed(u, s)
		}
		select {
		case <-ctx.Done():
			return
		case <-b.conn.Context().Done():
			d.log.Info("connecting to systemd again")
			return
		case <-d.reloaded:
			return
		case <-d.news:
		}
	}
}
