package assign

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// changesOf returns what has to be written about a unit, given where it is to be.
func (as *Assigner) changesOf(u *state.Unit, d placement.Decision) []state.Change {
	if c := as.Jobs.RecordRun(u); len(c.Ops) > 0 {
		return []state.Change{c} // it is decided again once that is seen
	}
	if c := as.Depends.NoteCheck(u); len(c.Ops) > 0 {
		return []state.Change{c} // before a new version replaces the report
	}
	if c := as.HostNames.NoteKept(u); len(c.Ops) > 0 {
		return []state.Change{c} // before the unit moves
	}
	if c := as.Watches.NoteEnd(u); len(c.Ops) > 0 {
		return []state.Change{c} // its assignments follow the record
	}
	var changes []state.Change
	add := func(c state.Change) {
		if len(c.Ops) > 0 {
			c.Unit = u.Name
			changes = append(changes, c)
		}
	}
	d, returns := as.beforeReturn(u, d)
	if u.Record != nil && as.Records.Trouble[u.Name] == "" && !returns {
		main := state.Change{Note: "unit decided", Reason: d.Reason}
		waits := d.Unplaceable || as.Jobs.AwaitsEnd(u, d) || as.Volumes.AwaitsPredecessor(u, d) || as.Addresses.Awaits(u, d) || as.Restore.UnheardFor(u) != "" || as.Restore.StaysAsChanged(u, d) != ""
		waits = waits || as.Rollouts.Withholds(u)
		for _, id := range d.On {
			if waits {
				break
			}
			as.putOn(u, id, &main)
			if len(d.On) > 1 {
				add(main.Requires(u))
				main = state.Change{Note: main.Note, Reason: d.Reason}
			}
		}
		for _, id := range d.Off {
			as.takeOff(u, id, &main)
			if len(d.Off) > 1 {
				add(main.Requires(u))
				main = state.Change{Note: main.Note, Reason: d.Reason}
			}
		}
		main.SetPending(u, as.pendingOf(u, d))
		if !waits {
			as.answerMove(u, d, &main)
		}
		add(main.Requires(u))
		add(as.Images.NoteDigests(u))
	} else if trouble := as.Records.Trouble[u.Name]; trouble != "" && u.Wanted(as.Cluster) {
		c := state.Change{Note: "unit can't be decided", Event: registry.EventPending, Reason: trouble}
		c.SetPending(u, &registry.Pending{Version: registry.RecordVersion, Generation: u.Record.GetGeneration(), Text: trouble})
		add(c.Requires(u))
	}
	if u.Modified == 0 && u.Pended != 0 {
		c := state.Change{Note: "pending record collected"}
		c.Require(registry.UnitKey(u.Name), 0)
		c.Delete(registry.PendingKey(u.Name), u.Pended)
		add(c)
	}
	for _, id := range u.Machines() {
		add(as.cleanUp(u, id, d))
	}
	if u.Record.GetTarget() == registry.Target_GONE && len(u.Assigned) == 0 && !u.MayExist() && as.Restore.UnheardFor(u) == "" {
		c := state.Change{Note: "unit destroyed", Event: registry.EventDestroyed}
		c.Delete(registry.UnitKey(u.Name), u.Modified)
		as.bequeathImplicit(&c, u)
		if u.Pended != 0 {
			c.Delete(registry.PendingKey(u.Name), u.Pended)
		}
		changes = slices.DeleteFunc(changes, func(other state.Change) bool { return other.Touches(registry.PendingKey(u.Name)) })
		add(c)
	}
	return changes
}

// beforeReturn removes from a decision the machines that still have to stop the unit and are
// to get it again. An agent carries out a generation once: told to run a generation that it
// is just stopping, it would leave the unit stopped. So the stop has to finish first. Until
// then the unit also stays as it is on other machines. The same holds for its overlay networks.
func (as *Assigner) beforeReturn(u *state.Unit, d placement.Decision) (now placement.Decision, returns bool) {
	on := slices.DeleteFunc(slices.Clone(d.On), func(id registry.MachineID) bool {
		a := u.Assigned.At(id)
		isSameRun := a.GetGeneration() >= registry.RunGeneration(u.Record)
		isStopping := a.GetTarget() == registry.Target_GONE && (isSameRun || as.Rollouts.Waiting(u, id) != nil)
		return isStopping || as.Overlays.AwaitedOn(id, u.Name)
	})
	if len(on) == 0 && len(d.On) > 0 {
		d.Off, returns = nil, true
	}
	d.On = on
	return d, returns
}

// putOn writes the assignment of u to a machine, if it is not as it should be.
func (as *Assigner) putOn(u *state.Unit, id registry.MachineID, c *state.Change) {
	want := &registry.Assignment{
		Version: registry.RecordVersion, File: as.textFor(u, id), Target: as.Jobs.TargetOn(u, id),
		Generation: u.Record.Generation, RestartGeneration: u.Record.RestartGeneration,
		Global:       as.Cluster.IsGlobal(u.Name) || as.Handlers.IsFollower(u),
		AllowUnknown: u.Record.AllowUnknown, VerifiedBy: u.Record.VerifiedBy,
		Secrets: u.Record.Secrets, Images: registry.Pinned(u.Record), Origin: int64(as.OriginOn(u, id)),
		StopSnapshot: stopSnapshotOf(u.Record),
	}
	want.RecreateGeneration = u.Record.RecreateGeneration
	want.ClosesPorts = registry.IsClosed(u.Record, u.Record.File)
	if want.ClosesPorts { // the machine may keep a text from before a guard was added
		want.GuardedPorts = as.guardedPorts(u)
	}
	want.SparesRun = registry.SparesRun(u.Record)
	want.VolumeSeries = uint32(registry.VolumeSeriesOf(as.Records, u.Name))
	want.WatchMs = as.Watches.MillisOn(u, id)
	as.Jobs.CarryTimer(u, id, want)
	as.Volumes.Inherit(u.Name, id, want)
	has := u.Assigned.At(id)
	want.RefusedBy, want.Refusal = as.Refusals.First(u, id, want)
	if rolling.PhaseOf(u.Record) != rolling.Back { // a reload may not repair what a bad secret has done
		want.ReloadGeneration = reloadFor(has.Assignment, want)
	}
	if before := cmp.Or(as.Jobs.Running(u, id), as.Rollouts.Waiting(u, id)); before != nil {
		want = before
	}
	if guest := as.Ingress.IsGuest(u, id); guest != want.ForIngress {
		want = proto.CloneOf(want)
		want.ForIngress = guest
	}
	if order := as.startOrderOn(u, id, want); order != want.Order {
		want = proto.CloneOf(want)
		want.Order = order
	}
	if kept := as.HostNames.KeptFor(u, want); kept != want.KeptHostName {
		want = proto.CloneOf(want)
		want.KeptHostName = kept
	}
	if has.Assignment != nil && proto.Equal(has.Assignment, want) {
		return
	}
	if as.Outdated.Withholds(u, id, want) {
		return
	}
	if has.Assignment != nil && as.StandIns.HoldBack(u, id, want, c) {
		return
	}
	switch {
	case has.Modified == 0:
		c.Note, c.Event = "unit placed", registry.EventPlaced
	case has.Leaving():
		c.Note, c.Event = "unit placed again", registry.EventPlaced
	case sameOrders(has.Assignment, want):
		c.Note = "assignment completed" // with what the machine found out, such as an image's digest
	default:
		c.Note, c.Event = "assignment updated", registry.EventUpdated
	}
	c.Machine = id
	if has.Modified == 0 {
		c.Place(id, u.Name, want)
		return
	}
	c.Put(registry.AssignmentKey(id, u.Name), want, has.Modified)
	if c.Event == registry.EventUpdated {
		as.Rollouts.RequireDown(u, id, c)
	}
}

// startOrderOn returns what a unit's start waits for: first its old copy, then its dependencies.
func (as *Assigner) startOrderOn(u *state.Unit, id registry.MachineID, want *registry.Assignment) *registry.StartOrder {
	if order := as.Stops.OrderOn(u, id, want); order != nil {
		return order
	}
	return as.Depends.OrderOn(u, id, want)
}

// stopSnapshotOf returns the release that wants a snapshot before the unit's present generation; empty: none.
func stopSnapshotOf(u *registry.Unit) string {
	if !u.Release.GetStopSnapshot() || u.Release.Generation != u.Generation {
		return ""
	}
	return u.Release.Id
}

// sameOrders says whether two assignments tell a machine to do the same.
func sameOrders(a, b *registry.Assignment) bool {
	return a.GetFile() == b.GetFile() && a.GetTarget() == b.GetTarget() && a.GetGeneration() == b.GetGeneration() &&
		a.GetRestartGeneration() == b.GetRestartGeneration() && a.GetReloadGeneration() == b.GetReloadGeneration()
}

// takeOff writes that a machine is to stop u. A machine that is down can't; its
// assignment is taken away, on condition that it is still down. If it comes back with
// u running, that copy is unclaimed. A unit also does not leave because of a drain
// that has ended by the time this is written.
func (as *Assigner) takeOff(u *state.Unit, id registry.MachineID, c *state.Change) {
	has, m := u.Assigned.At(id), as.Machines.Entry(id)
	c.Machine = cmp.Or(c.Machine, id)
	c.Note, c.Event = "unit taken off", registry.EventTakenOff
	if len(c.Ops) > 0 {
		c.Note, c.Leaves = "unit moved", id
		c.Event = registry.EventMoved
	}
	wanted := u.Wanted(as.Cluster)
	if wanted && m.Registered() {
		as.Volumes.RequireUnmadeVolumes(u, id, c)
	}
	switch {
	case !m.Registered():
		c.Delete(registry.AssignmentKey(id, u.Name), has.Modified)
		c.Require(registry.MachineKey(id), 0)
	case m.Known.State == placement.Lost && wanted:
		c.Delete(registry.AssignmentKey(id, u.Name), has.Modified)
		c.Require(registry.AliveKey(id), 0)
	default:
		departing := as.departing(u, id)
		departing.ForIngress = has.GetForIngress()
		c.Put(registry.AssignmentKey(id, u.Name), departing, has.Modified)
		if m.Known.Drained && wanted {
			c.Require(registry.SettingsKey(id), m.Set)
			c.Require(registry.RebootKey(id), m.Reboot.Modified)
		}
	}
}

// textFor is the text of a unit that a machine is told to have: the one that it has, if the
// new one makes no difference there, until the unit restarts anyway. An outdated machine keeps its
// text even then.
func (as *Assigner) textFor(u *state.Unit, id registry.MachineID) string {
	a := u.Assigned.At(id)
	if !a.Live() || !as.Files.Alike(a.File, u.Record.File) {
		return u.Record.File
	}
	if a.RestartGeneration < u.Record.RestartGeneration && as.Machines.Entry(id).Known.Outdated == "" {
		return u.Record.File
	}
	return a.File
}

func (as *Assigner) gone(u *state.Unit) *registry.Assignment {
	return &registry.Assignment{
		Version: registry.RecordVersion, File: u.Record.File, Target: registry.Target_GONE, Generation: u.Record.Generation,
		TimerMoves: u.IsTimer() && u.Wanted(as.Cluster), Origin: int64(as.Origin(u)),
		StopSnapshot: stopSnapshotOf(u.Record),
	}
}

// cleanUp returns what has to be written about what is left of u on a machine
// where it is not to be.
func (as *Assigner) cleanUp(u *state.Unit, id registry.MachineID, d placement.Decision) state.Change {
	a, assigned := u.Assigned.Get(id)
	o, observed := u.Observed.Get(id)
	m := as.Machines.Entry(id)
	c := state.Change{Machine: id}
	if slices.Contains(d.On, id) || slices.Contains(d.Off, id) {
		return c
	}
	if end := as.StandIns.End(u, id); len(end.Ops) > 0 {
		return end
	}
	switch {
	case assigned && !m.Registered():
		c.Note = "assignment to a removed machine taken away"
		c.Require(registry.MachineKey(id), 0)
		c.Delete(registry.AssignmentKey(id, u.Name), a.Modified)
	case a.GetLingers() && u.Record != nil && !as.StandIns.Lingers(u, id):
		return as.endLingering(u, id)
	case assigned && a.GetTarget() == registry.Target_GONE && o.GetGone() && o.Generation >= a.Generation:
		c.Note = "unit is gone"
		c.Delete(registry.AssignmentKey(id, u.Name), a.Modified)
		c.Delete(registry.ObservedKey(id, u.Name), o.Modified)
	case as.Jobs.WaitsTooLong(u, id):
		c.Note = "a running job is no longer waited for"
		stops := proto.CloneOf(a.Assignment)
		stops.SparesRun = false
		c.Put(registry.AssignmentKey(id, u.Name), stops, a.Modified)
	case assigned || !observed:
	case !m.Registered() && !m.Living:
		c.Note = "observation of a removed machine collected"
		c.Require(registry.MachineKey(id), 0)
		c.Delete(registry.ObservedKey(id, u.Name), o.Modified)
	case o.Observed == nil || !m.Living || !m.Registered():
	case (o.Incarnation != m.Alive.GetIncarnation() || !state.HoldsUnit(o)) && !as.mayOutliveRecord(u, id, d):
		c.Note = "observation of the past collected"
		c.Delete(registry.ObservedKey(id, u.Name), o.Modified)
	case as.unneeded(u, id, d):
		c.Note, c.Reason = "unclaimed unit taken off", "the cluster store takes precedence"
		c.Event = registry.EventTakenOff
		c.Put(registry.AssignmentKey(id, u.Name), as.gone(u), 0)
		return c.Requires(u)
	}
	return c
}

// mayOutliveRecord reports whether a machine may have started a destroyed unit since its report,
// as one does that was cut off during a pull, or that has booted and not reported yet. Once the record
// is deleted, nothing stops that copy.
func (as *Assigner) mayOutliveRecord(u *state.Unit, id registry.MachineID, d placement.Decision) bool {
	return u.Record.GetTarget() == registry.Target_GONE && !u.Observed.At(id).Gone && as.unneeded(u, id, d)
}

// unneeded says whether it is known for certain that an unclaimed unit does not
// belong on a machine: nobody wants it, or it runs where it should.
func (as *Assigner) unneeded(u *state.Unit, id registry.MachineID, d placement.Decision) bool {
	ordered := u.Modified > as.RestoredAt // otherwise it may have been started, or changed, since the backup
	switch {
	case u.Record == nil || as.Records.Trouble[u.Name] != "":
		return false
	case as.Cluster.IsOverlay(u.Name):
		return as.Machines.ByID[id].Known.State == placement.Ready && !as.Overlays.NeededOn(id, u.Name) && !as.Ingress.AwaitsSubnet(id, u.Name)
	case !u.Wanted(as.Cluster):
		return ordered
	case as.Cluster.IsGlobal(u.Name):
		return ordered && as.Machines.ByID[id].Known.State == placement.Ready
	case len(d.On) != 1 || d.On[0] == id:
		return false
	}
	pooled := len(u.Assigned.At(d.On[0]).GetPooled()) > 0
	isFenced := as.Cluster.FencingOf(u.Name) > unit.FencingNone
	if o := as.Cluster.Unit(u.Name).Options; pooled || isFenced || len(o.Addresses()) > 0 {
		return true // its new machine waits until it is gone here
	}
	return (ordered || as.Files.Alike(u.Observed.At(id).File, u.Record.File)) && as.confirmed(u, d.On[0])
}

// confirmed says whether a machine has done what it was assigned about u.
func (as *Assigner) confirmed(u *state.Unit, id registry.MachineID) bool {
	a, o := u.Assigned.At(id), u.Observed.At(id)
	if a.Assignment == nil || !as.Machines.IsCurrent(id, o) || o.Generation < a.Generation || o.Reason != "" {
		return false
	}
	if !as.Files.Alike(o.File, a.File) { // an adopted unit may go on with a text that makes no difference
		return false
	}
	switch a.Target {
	case registry.Target_LOADED:
		return true
	case registry.Target_LAUNCHED:
		return o.Active == "active" || o.Active == "reloading" || o.Active == "inactive" && o.Result == "success"
	}
	return false
}

// reloadFor says for which generation a reload is enough, if the unit runs: only the
// values of its secrets differ from what the machine was assigned before. 0: none.
func reloadFor(has, want *registry.Assignment) uint64 {
	switch {
	case has == nil || has.File != want.File || has.Target != want.Target || has.RestartGeneration != want.RestartGeneration ||
		has.AllowUnknown != want.AllowUnknown || !maps.Equal(has.Images, want.Images):
		return 0
	case has.Generation == want.Generation:
		return has.ReloadGeneration // it was written before
	case has.Generation+1 == want.Generation && !maps.Equal(has.Secrets, want.Secrets):
		return want.Generation
	}
	return 0
}

// departing is the assignment of a unit that leaves a live machine.
func (as *Assigner) departing(u *state.Unit, id registry.MachineID) *registry.Assignment {
	has := u.Assigned.At(id)
	if has.Assignment == nil || has.Target == registry.Target_GONE || !as.StandIns.Lingers(u, id) {
		gone := as.gone(u)
		if running := as.Jobs.Running(u, id); running != nil { // or its machine would not report the run's result
			gone.File = running.File
			gone.Generation = running.Generation
		}
		gone.SparesRun = as.Jobs.SparesOnLeaving(u, id)
		return gone
	}
	a := proto.CloneOf(has.Assignment)
	a.Lingers = true
	return a
}

// endLingering takes a unit off the machine where it has lingered. Other units may have lingered
// there for its sake, and it may have left their group.
func (as *Assigner) endLingering(u *state.Unit, id registry.MachineID) state.Change {
	as.Queue.Mark(as.Cluster.Group(u.Name)...)
	for _, required := range as.Cluster.Unit(u.Name).Requires {
		as.Queue.Mark(u.Name.Companion(required))
	}
	c := state.Change{Machine: id, Note: "old instance stops"}
	c.Put(registry.AssignmentKey(id, u.Name), as.gone(u), u.Assigned.At(id).Modified)
	return c.Requires(u)
}
