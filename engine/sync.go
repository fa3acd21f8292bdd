package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// syncDirty updates the placement index from the dirty units' records, and from
// those of the units that this affects in turn. It returns them all, sorted.
func (x *index) syncDirty() []unit.Name {
	if len(x.dirty) == 0 {
		return nil
	}
	x.recalled = emptied(x.recalled)
	todo := sortedKeys(x.dirty)
	var all []unit.Name
	for len(todo) > 0 {
		x.recallAll(todo, x.syncUnit)
		all = append(all, todo...)
		if len(x.dirty) == len(all) {
			break
		}
		synced := make(map[unit.Name]bool, len(all))
		for _, name := range all {
			synced[name] = true
		}
		todo = slices.DeleteFunc(sortedKeys(x.dirty), func(name unit.Name) bool { return synced[name] })
	}
	all = append(all, x.syncRequired()...)
	x.heard = emptied(x.heard) // every unit that was heard of was dirty
	slices.Sort(all)           // it is usually sorted already
	return slices.Compact(all)
}

// syncUnit updates the placement index from a unit's records, and marks the
// units that this concerns.
func (x *index) syncUnit(u *unitEntry) {
	name := u.name
	for id, o := range u.observed.all() {
		if x.counts(id, o) {
			x.noteRefusal(x.machine(id), u, o)
		}
	}
	delete(x.heard, name)
	x.stray(u)
	before := x.cluster.Unit(name)
	var few [4]place
	was := few[:0]
	for id, p := range x.cluster.Where(name) {
		was = append(was, place{id, p.Leaving})
	}
	after := x.understand(u, before)
	if u.modified == 0 && len(u.assigned) == 0 {
		after.Source = ""
		x.cluster.DropUnit(name)
	} else {
		x.cluster.SetUnit(after)
	}
	if before.Source != after.Source {
		x.refer(sources(after.Source), 1)
		x.refer(sources(before.Source), -1)
	}
	for _, p := range was {
		if _, ok := u.assigned.get(p.id); !ok {
			x.cluster.Take(p.id, name)
			x.relieve(p.id)
		}
	}
	for id, a := range u.assigned.all() {
		x.cluster.Put(id, name, placement.Place{Since: a.created, Leaving: a.leaving()})
	}
	x.draw(before, after)
	x.noteHandlers(u)
	if name.IsTemplate() {
		for _, waiting := range x.cluster.AwaitingInstance(name) {
			x.dirty[waiting] = true
		}
	}
	for _, waiting := range x.cluster.Awaiting(name) {
		x.dirty[waiting] = true
	}
	x.forgetMissing(before)
	x.askAgain(after, u.modified)
	x.noteMissing(u, after)
	x.syncTaken(u)
	if before.Launched != after.Launched || before.Active != after.Active {
		x.wakeSiblings(name)
	}
	x.noteRollout(u)
	setMember(x.unrecorded, name, u.rec == nil && !u.nothing())
	setMember(x.globals, name, after.Wanted && after.Options.Global)
	if !after.Wanted {
		delete(x.unplaced, name)
	}
	if u.nothing() {
		delete(x.unfit, name)
		delete(x.trouble, name)
		x.release(name)
	}
	x.markConcerned(u, was, before.TakesUp(after))
}

// place is where a unit was before it was synced.
type place struct {
	id      registry.MachineID
	leaving bool
}

func (a assignment) leaving() bool { return a.GetTarget() == registry.Target_GONE }

// markConcerned marks the units that are affected when another unit's places change.
// lighter says that this unit now keeps fewer others off its machines.
func (x *index) markConcerned(u *unitEntry, was []place, lighter bool) {
	same := len(was) == len(u.assigned)
	for _, p := range was {
		a, there := u.assigned.get(p.id)
		same = same && there && a.leaving() == p.leaving
		if !there || lighter {
			x.wake(p.id)
		}
		if !there && !x.cluster.Wanted(u.name) {
			for _, name := range x.cluster.Successors(u.name, p.id) {
				x.dirty[name] = true
			}
		}
	}
	if !same {
		x.markHandlers(u.name)
		for _, f := range x.cluster.Followers(u.name) {
			x.dirty[f] = true
		}
	}
}

// understand turns a unit's records into what placement has to know. What can't
// be read leaves things as they were.
func (x *index) understand(u *unitEntry, before placement.Unit) placement.Unit {
	asked, files := sources(before.Source).asked(), u.appendFiles(make([]unit.Hash, 0, fewFiles))
	if !slices.Contains(files, asked) {
		asked = "" // its wishes were read from a file that it no longer needs
	}
	to := placement.Unit{Name: u.name, Source: string(newSources(asked, files))}
	askedBy(before).tell(&to)
	to.Destroyed = u.modified == 0 || u.rec.GetTarget() == registry.Target_GONE
	delete(x.trouble, u.name)
	switch {
	case u.rec == nil && u.modified != 0:
		x.trouble[u.name] = "its record is not readable"
		return before
	case u.rec == nil || !x.wanted(u):
		return to
	case u.name.IsTemplate():
		x.trouble[u.name] = "it is a template; start an instance of it"
		return to
	}
	to.Launched, to.Active, to.Reached = u.rec.Target == registry.Target_LAUNCHED, x.active(u), x.reached(u)
	if wish := u.rec.Wish; wish != nil && len(wish.Declined) == 0 {
		to.Wish = registry.MachineID(wish.Machine)
	}
	drawn, everywhere := x.isRequired(u)
	if before.Drawn && before.Options.Global {
		before.Source = "" // that may not be what its file says
	}
	asks, err := x.asks(u, before)
	if err != nil {
		x.trouble[u.name] = err.Error()
		to.Wanted = before.Wanted
		return to
	}
	asks.tell(&to)
	to.Wanted, to.Drawn = true, drawn
	to.Options.Global = to.Options.Global || everywhere
	file := x.fileNow(u, before)
	to.Source = string(newSources(file, files))
	to.Systemd, to.Unfit = int(u.rec.NeedsSystemd), x.unfitNow(u)
	to.Stopped = u.finished() // also for learnUnit, which doesn't have the assignments
	for _, a := range u.assigned.all() {
		// A machine that was told of the change may go on with its text: see textFor.
		if a.Assignment != nil && a.Target != registry.Target_GONE && string(file) == u.rec.File && a.File != u.rec.File && a.Generation < u.rec.Generation {
			to.Changed = true
		}
		to.Stopped = to.Stopped || a.GetTarget() == registry.Target_LOADED
	}
	to.Running, to.Updating = x.runningUnclaimed(u), x.updating(u, file, to.Changed)
	return to
}

// serves says whether a unit does what it is for, as its machine sees it: it is
// active, and healthy if that is checked.
func serves(o *registry.Observed) bool {
	up := o.Active == "active" || o.Active == "reloading" || o.Active == "refreshing"
	return up && (o.Health == "" || o.Health == "healthy")
}

// active says whether a unit does what it should where it is placed. On a machine that is away
// or silent that isn't known, so MinAvailable= must not count on it.
func (x *index) active(u *unitEntry) bool {
	runs := func(a *registry.Assignment, o *registry.Observed) bool {
		return a.Target == registry.Target_LAUNCHED && serves(o)
	}
	for id := range u.assigned.all() {
		if x.holdsOn(u, id, runs) && x.machines[id].known.State == placement.Ready {
			return true
		}
	}
	return false
}

// reached says whether units that come after this one may go ahead: it is
// active, or has done its work.
func (x *index) reached(u *unitEntry) bool {
	return u.finished() && u.rec.Failure == "" || x.someWhere(u, attained)
}

// attained says whether a unit is active where it was assigned, or has done its work.
func attained(a *registry.Assignment, o *registry.Observed) bool {
	done := o.Active == "inactive" && o.Reason == "" && (o.Result == "" || o.Result == "success")
	return a.Target != registry.Target_GONE && serves(o) || a.Target == registry.Target_LAUNCHED && done
}

// someWhere says whether something holds of a unit on a machine where it is placed,
// once that has carried out what it was assigned.
func (x *index) someWhere(u *unitEntry, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	for id := range u.assigned.all() {
		if x.holdsOn(u, id, holds) {
			return true
		}
	}
	return false
}

// holdsOn says whether something holds of a unit on one machine, as someWhere does.
func (x *index) holdsOn(u *unitEntry, id registry.MachineID, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	a, o := u.assigned.at(id), u.observed.at(id)
	return a.Assignment != nil && x.counts(id, o) && o.Generation >= a.Generation && holds(a.Assignment, o.Observed)
}

// runningUnclaimed lists the machines that run a unit without an assignment,
// the one that has run it longest first.
func (x *index) runningUnclaimed(u *unitEntry) []registry.MachineID {
	var found []registry.MachineID
	for id, o := range u.observed.all() {
		_, assigned := u.assigned.get(id)
		if !assigned && x.counts(id, o) && (o.Active == "active" || o.Active == "activating" || o.Active == "reloading") {
			found = append(found, id)
		}
	}
	slices.SortFunc(found, func(a, b registry.MachineID) int {
		older := u.observed.at(a).MainStartUnixUs - u.observed.at(b).MainStartUnixUs
		switch {
		case older < 0:
			return -1
		case older > 0:
			return 1
		}
		return strings.Compare(string(a), string(b))
	})
	return found
}

// counts says whether an observation is of the machine as it is now.
func (x *index) counts(id registry.MachineID, o observation) bool {
	m := x.machines[id]
	return o.Observed != nil && m != nil && m.alive != nil && m.alive.Incarnation == o.Incarnation
}

func setMember[K comparable](set map[K]bool, key K, in bool) {
	if in {
		set[key] = true
	} else {
		delete(set, key)
	}
}

// emptied is a map with nothing in it. One that was large is not kept: maps never
// give memory back.
func emptied[K comparable, V any](m map[K]V) map[K]V {
	if len(m) > 1000 {
		return map[K]V{}
	}
	clear(m)
	return m
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
