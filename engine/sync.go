package engine

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// syncDirty updates the placement index from the dirty units' records, and from
// those of the units that this affects in turn. It returns them all, sorted.
func (x *index) syncDirty() []unit.Name {
	x.overlayLimits.wake()
	if len(x.queue.dirty) == 0 {
		return nil
	}
	x.records.cache = emptied(x.records.cache)
	todo := sortedKeys(x.queue.dirty)
	var all []unit.Name
	for len(todo) > 0 {
		x.records.eachUnit(todo, x.syncUnit)
		x.limits.wake()
		x.overlayLimits.wake()
		all = append(all, todo...)
		if len(x.queue.dirty) == len(all) {
			break
		}
		synced := make(map[unit.Name]bool, len(all))
		for _, name := range all {
			synced[name] = true
		}
		todo = slices.DeleteFunc(sortedKeys(x.queue.dirty), func(name unit.Name) bool { return synced[name] })
	}
	all = append(all, x.syncRequired()...)
	x.records.reported = emptied(x.records.reported) // every unit that was heard of was dirty
	slices.Sort(all)                                 // it is usually sorted already
	return slices.Compact(all)
}

// syncUnit updates the placement index from a unit's records, and marks the
// units that this concerns.
func (x *index) syncUnit(u *unitEntry) {
	name := u.name
	for id, o := range u.observed.all() {
		if x.machines.isCurrent(id, o) {
			x.refusals.note(x.machines.entry(id), u, o)
		}
	}
	delete(x.records.reported, name)
	x.syncStrays(u)
	before := x.cluster.Unit(name)
	var few [4]place
	was := few[:0]
	for id, p := range x.cluster.Where(name) {
		was = append(was, place{id, p.Leaving})
	}
	after := x.toPlacement(u, before)
	if x.handlers.users[name] != nil {
		x.overlays.readHandler(u, &after)
	}
	x.limits.complete(u, &after)
	x.standIns.note(u, &after)
	if u.modified == 0 && len(u.assigned) == 0 {
		after.Source = ""
		x.cluster.DropUnit(name)
	} else {
		x.cluster.SetUnit(after)
	}
	if before.Source != after.Source {
		x.files.refer(sources(after.Source), 1)
		x.files.refer(sources(before.Source), -1)
	}
	for _, p := range was {
		if _, ok := u.assigned.get(p.id); !ok {
			x.cluster.Remove(p.id, name)
			x.machines.dropIfUnused(p.id)
		}
	}
	for id, a := range u.assigned.all() {
		x.cluster.Put(id, name, placement.Place{Since: a.created, Leaving: a.leaving()})
	}
	x.markRequired(before, after)
	x.handlers.note(u)
	x.overlays.note(before, after)
	x.ingress.note(u, after)
	if name.IsTemplate() {
		x.queue.mark(x.cluster.AwaitingInstance(name)...)
	}
	x.queue.mark(x.cluster.Awaiting(name)...)
	x.refusals.sync(u, before, after)
	if before.Launched != after.Launched || before.Active != after.Active {
		maps.Copy(x.queue.dirty, x.kept.siblings(name)) // MinAvailable= may keep them for its sake
	}
	x.addresses.note(u, &after)
	x.datasets.note(u, &after)
	x.rollouts.note(u)
	x.releases.note(name)
	x.networks.members.note(u)
	setMember(x.records.unrecorded, name, u.rec == nil && !u.nothing())
	setMember(x.globals, name, after.Wanted && after.Options.Global)
	if !after.Wanted {
		delete(x.unplaced, name)
	}
	if u.nothing() {
		delete(x.records.trouble, name)
		x.kept.setInstance(name, false)
	}
	x.markConcerned(u, was, before.TakesUp(after))
}

// place is where a unit was before it was synced.
type place struct {
	id      registry.MachineID
	leaving bool
}

// markConcerned marks the units that are affected when another unit's places change.
// lighter says that this unit now keeps fewer others off its machines.
func (x *index) markConcerned(u *unitEntry, was []place, lighter bool) {
	same := len(was) == len(u.assigned)
	for _, p := range was {
		a, there := u.assigned.get(p.id)
		same = same && there && a.leaving() == p.leaving
		if !there || lighter {
			x.queue.mark(x.cluster.Wakes(p.id)...)
		}
		if !there && !x.cluster.Wanted(u.name) {
			x.queue.mark(x.cluster.Successors(u.name, p.id)...)
		}
	}
	if !same {
		x.queue.mark(x.handlers.of[u.name]...)
		x.queue.mark(x.cluster.Followers(u.name)...)
	}
}

// toPlacement turns a unit's records into what placement has to know. What can't
// be read leaves things as they were.
func (x *index) toPlacement(u *unitEntry, before placement.Unit) placement.Unit {
	asked, files := sources(before.Source).current(), u.appendFiles(make([]unit.Hash, 0, fewFiles))
	if !slices.Contains(files, asked) {
		asked = "" // its demands were read from a file that it no longer needs
	}
	to := placement.Unit{Name: u.name, Destroyed: u.modified == 0 || u.rec.GetTarget() == registry.Target_GONE}
	asBefore := func() placement.Unit {
		to.Source = string(newSources(asked, files))
		demandsIn(before).applyTo(&to)
		return to
	}
	delete(x.records.trouble, u.name)
	switch {
	case u.rec == nil && u.modified != 0:
		x.records.trouble[u.name] = "its record is not readable"
		return before
	case x.overlays.isNetwork(u, before.Overlay):
		return x.overlays.toPlacement(u, before, files)
	case before.Overlay: // whether others require it counts again
		x.cluster.SetUnit(asBefore())
		return x.toPlacement(u, to)
	case u.rec == nil || !u.wanted(x.cluster):
		return asBefore()
	case u.name.IsTemplate():
		x.records.trouble[u.name] = "it is a template; start an instance of it"
		return asBefore()
	}
	to.Launched, to.Active, to.Reached = u.rec.Target == registry.Target_LAUNCHED, x.machines.active(u), x.machines.reached(u)
	if wish := u.rec.Wish; wish != nil && len(wish.Declined) == 0 {
		to.MoveTo = registry.MachineID(wish.Machine)
	}
	drawn, everywhere := u.required(x.cluster)
	if before.Drawn && before.Options.Global {
		before.Source = "" // that may not be what its file says
	}
	file := x.rollouts.fileNow(u, before)
	asks, err := x.files.demandsOf(u, file, before)
	if err != nil {
		x.records.trouble[u.name] = err.Error()
		to.Wanted = before.Wanted
		return asBefore()
	}
	asks.applyTo(&to)
	to.Wanted, to.Drawn = true, drawn
	to.Options.Global = to.Options.Global || everywhere
	to.Source = string(newSources(file, files))
	to.Systemd, to.Unfit = int(u.rec.NeedsSystemd), x.refusals.unfitNow(u)
	to.Stopped = u.finished() // also for loadUnit, which doesn't have the assignments
	for _, a := range u.assigned.all() {
		// A machine that was told of the change may go on with its text: see textFor.
		if a.live() && string(file) == u.rec.File && a.File != u.rec.File && a.Generation < u.rec.Generation {
			to.Changed = true
		}
		to.Stopped = to.Stopped || a.GetTarget() == registry.Target_LOADED
	}
	to.Running, to.Updating = x.machines.runningUnclaimed(u), x.rollouts.updating(u, file, to.Changed)
	return to
}

// markReported notes that something changed about a unit on a machine.
func (x *index) markReported(id registry.MachineID, name unit.Name) {
	x.queue.dirty[name] = true
	if !slices.Contains(x.records.reported[name], id) {
		x.records.reported[name] = append(x.records.reported[name], id)
	}
}

// syncStrays keeps the machines that have observed a unit without an assignment:
// placement doesn't know of them.
func (x *index) syncStrays(u *unitEntry) {
	var now []registry.MachineID
	for id := range u.observed.all() {
		if _, assigned := u.assigned.get(id); !assigned {
			now = append(now, id)
		}
	}
	if len(now) == 0 && len(x.records.strays) == 0 {
		return
	}
	before := x.records.strays[u.name]
	for _, id := range before {
		delete(x.machines.entry(id).strays, u.name)
	}
	for i, id := range now {
		m := x.machines.entry(id)
		now[i] = m.id // id is part of a larger string, which should not be kept
		if m.strays == nil {
			m.strays = map[unit.Name]bool{}
		}
		m.strays[u.name] = true
	}
	if x.records.strays[u.name] = now; len(now) == 0 {
		delete(x.records.strays, u.name)
	}
	for _, id := range before {
		x.machines.dropIfUnused(id)
	}
}
