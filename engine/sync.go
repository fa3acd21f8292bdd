package engine

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// syncDirty updates the placement index from the dirty units' records, and from
// those of the units that this affects in turn. It returns them all, sorted.
func (x *index) syncDirty() []unit.Name {
	x.hooks.BeforeSync.Call()
	if len(x.Queue.Dirty) == 0 {
		return nil
	}
	x.Records.Cache = state.Emptied(x.Records.Cache)
	todo := state.SortedKeys(x.Queue.Dirty)
	var all []unit.Name
	for len(todo) > 0 {
		x.Records.EachUnit(todo, x.syncUnit)
		x.hooks.AfterSync.Call()
		all = append(all, todo...)
		if len(x.Queue.Dirty) == len(all) {
			break
		}
		synced := make(map[unit.Name]bool, len(all))
		for _, name := range all {
			synced[name] = true
		}
		todo = slices.DeleteFunc(state.SortedKeys(x.Queue.Dirty), func(name unit.Name) bool { return synced[name] })
	}
	all = append(all, x.syncRequired()...)
	x.Records.Reported = state.Emptied(x.Records.Reported) // every unit that was heard of was dirty
	slices.Sort(all)                                       // it is usually sorted already
	return slices.Compact(all)
}

// syncUnit updates the placement index from a unit's records, and marks the
// units that this concerns.
func (x *index) syncUnit(u *state.Unit) {
	name := u.Name
	for id, o := range u.Observed.All() {
		if x.Machines.IsCurrent(id, o) {
			x.refusals.note(x.Machines.Entry(id), u, o)
		}
	}
	delete(x.Records.Reported, name)
	x.syncStrays(u)
	before := x.Cluster.Unit(name)
	var few [4]place
	was := few[:0]
	for id, p := range x.Cluster.Where(name) {
		was = append(was, place{id, p.Leaving})
	}
	x.syncing = x.toPlacement(u, before)
	after := &x.syncing
	x.hooks.DescribeUnit.Call(u, after)
	if u.Modified == 0 && len(u.Assigned) == 0 {
		after.Source = ""
		x.Cluster.DropUnit(name)
	} else {
		x.Cluster.SetUnit(*after)
	}
	if before.Source != after.Source {
		x.Files.Refer(state.Sources(after.Source), 1)
		x.Files.Refer(state.Sources(before.Source), -1)
	}
	for _, p := range was {
		if _, ok := u.Assigned.Get(p.id); !ok {
			x.Cluster.Remove(p.id, name)
			x.Machines.DropIfUnused(p.id)
		}
	}
	for id, a := range u.Assigned.All() {
		x.Cluster.Put(id, name, placement.Place{Since: a.Created, Leaving: a.Leaving()})
	}
	x.markRequired(before, *after)
	if before.Overlay != after.Overlay || after.Overlay && before.Updating != after.Updating {
		x.Queue.Mark(x.Cluster.Requiring(after.Name)...)
	}
	if name.IsTemplate() {
		x.Queue.Mark(x.Cluster.AwaitingInstance(name)...)
	}
	x.Queue.Mark(x.Cluster.Awaiting(name)...)
	x.refusals.sync(u, before, *after)
	if before.Launched != after.Launched || before.Active != after.Active {
		maps.Copy(x.Queue.Dirty, x.Queue.Kept.Siblings(name)) // MinAvailable= may keep them for its sake
	}
	x.Queue.WakeKept(name, before.ReplicaOf != "" || after.ReplicaOf != "" || before.RunsJob)
	x.hooks.UnitSynced.Call(u, after)
	state.SetMember(x.Records.Unrecorded, name, u.Record == nil && !u.Nothing())
	state.SetMember(x.Queue.Globals, name, after.Wanted && after.Options.Global)
	if !after.Wanted {
		delete(x.Queue.Unplaced, name)
	}
	if u.Nothing() {
		delete(x.Records.Trouble, name)
		x.Queue.Kept.SetInstance(name, false)
	}
	x.markConcerned(u, was, before.TakesUp(*after))
}

// place is where a unit was before it was synced.
type place struct {
	id      registry.MachineID
	leaving bool
}

// markConcerned marks the units that are affected when another unit's places change.
// lighter says that this unit now keeps fewer others off its machines.
func (x *index) markConcerned(u *state.Unit, was []place, lighter bool) {
	same := len(was) == len(u.Assigned)
	for _, p := range was {
		a, there := u.Assigned.Get(p.id)
		same = same && there && a.Leaving() == p.leaving
		if !there || lighter {
			x.Queue.Mark(x.Cluster.Wakes(p.id)...)
		}
		if !there && !x.Cluster.Wanted(u.Name) {
			x.Queue.Mark(x.Cluster.Successors(u.Name, p.id)...)
		}
	}
	if !same {
		x.hooks.UnitMoved.Call(u.Name)
		x.Queue.Mark(x.Cluster.Followers(u.Name)...)
	}
}

// ToPlacement turns a unit's records into what placement has to know. What can't
// be read leaves things as they were.
func (x *index) toPlacement(u *state.Unit, before placement.Unit) placement.Unit {
	asked, files := state.Sources(before.Source).Current(), u.AppendFiles(make([]unit.Hash, 0, state.FewFiles))
	if !slices.Contains(files, asked) {
		asked = "" // its demands were read from a file that it no longer needs
	}
	to := placement.Unit{Name: u.Name, Destroyed: u.Modified == 0 || u.Record.GetTarget() == registry.Target_GONE}
	asBefore := func() placement.Unit {
		to.Source = string(state.NewSources(asked, files))
		state.DemandsIn(before).ApplyTo(&to)
		return to
	}
	delete(x.Records.Trouble, u.Name)
	switch {
	case u.Record == nil && u.Modified != 0:
		x.Records.Trouble[u.Name] = "its record is not readable"
		return before
	case x.overlays.IsNetwork(u, before.Overlay):
		return x.overlays.ToPlacement(u, before)
	case before.Overlay: // whether others require it counts again
		x.Cluster.SetUnit(asBefore())
		return x.toPlacement(u, to)
	case u.Record == nil || !u.Wanted(x.Cluster):
		return asBefore()
	case u.Name.IsTemplate():
		x.Records.Trouble[u.Name] = "it is a template; start an instance of it"
		return asBefore()
	}
	to.Launched, to.Active, to.Reached = u.Record.Target == registry.Target_LAUNCHED, x.Machines.Active(u), x.Machines.Reached(u) || x.Machines.ServesOnGrant(x.Records, u)
	to.Failing = !to.Active && x.Machines.HoldsAnywhere(u, state.Fails)
	if wish := u.Record.Wish; wish != nil && len(wish.Declined) == 0 {
		to.MoveTo = registry.MachineID(wish.Machine)
	}
	drawn, everywhere := u.Required(x.Cluster)
	if before.Drawn && before.Options.Global {
		before.Source = "" // that may not be what its file says
	}
	file := x.versions.FileNow(u, before)
	asks, err := x.Files.DemandsOf(u, file, before)
	if err != nil {
		x.Records.Trouble[u.Name] = err.Error()
		to.Wanted = before.Wanted
		return asBefore()
	}
	asks.ApplyTo(&to)
	to.Wanted, to.Drawn = true, drawn
	to.Options.Global = to.Options.Global || everywhere
	to.Source = string(state.NewSources(file, files))
	to.Systemd, to.Unfit = int(u.Record.NeedsSystemd), x.refusals.unfitNow(u)
	to.Stopped = u.Finished() // also for loadUnit, which doesn't have the assignments
	for _, a := range u.Assigned.All() {
		// A machine that was told of the change may go on with its text: see textFor in package assign.
		if a.Live() && string(file) == u.Record.File && a.File != u.Record.File && a.Generation < u.Record.Generation {
			to.Changed = true
		}
		to.Stopped = to.Stopped || a.GetTarget() == registry.Target_LOADED
	}
	to.Running, to.Updating = x.Machines.RunningUnclaimed(u), x.versions.Updating(u, file, to.Changed)
	return to
}

// markReported notes that something changed about a unit on a machine.
func (x *index) markReported(id registry.MachineID, name unit.Name) {
	x.Queue.Dirty[name] = true
	if !slices.Contains(x.Records.Reported[name], id) {
		x.Records.Reported[name] = append(x.Records.Reported[name], id)
	}
}

// syncStrays keeps the machines that have observed a unit without an assignment:
// placement doesn't know of them.
func (x *index) syncStrays(u *state.Unit) {
	var now []registry.MachineID
	for id := range u.Observed.All() {
		if _, assigned := u.Assigned.Get(id); !assigned {
			now = append(now, id)
		}
	}
	if len(now) == 0 && len(x.Records.Strays) == 0 {
		return
	}
	before := x.Records.Strays[u.Name]
	for _, id := range before {
		delete(x.Machines.Entry(id).Strays, u.Name)
	}
	for i, id := range now {
		m := x.Machines.Entry(id)
		now[i] = m.ID // id is part of a larger string, which should not be kept
		if m.Strays == nil {
			m.Strays = map[unit.Name]bool{}
		}
		m.Strays[u.Name] = true
	}
	if x.Records.Strays[u.Name] = now; len(now) == 0 {
		delete(x.Records.Strays, u.Name)
	}
	for _, id := range before {
		x.Machines.DropIfUnused(id)
	}
}
