package engine

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// changesOf returns what has to be written about a unit, given where it is to be.
func (x *index) changesOf(u *unitEntry, d placement.Decision) []change {
	for _, c := range []change{x.jobs.finish(u), x.jobs.keepTrigger(u)} {
		if len(c.ops) > 0 {
			return []change{c} // it is decided again once that is seen
		}
	}
	var changes []change
	add := func(c change) {
		if len(c.ops) > 0 {
			c.unit = u.name
			changes = append(changes, c)
		}
	}
	d, returns := x.beforeReturn(u, d)
	if u.rec != nil && x.records.trouble[u.name] == "" && !returns {
		main := change{note: "unit decided", reason: d.Reason}
		waits := d.Unplaceable || x.jobs.awaitsEnd(u, d) || x.awaitsPredecessor(u, d) || x.addresses.awaited(u, d) != nil || x.restore.unheardFor(u) != "" || x.restore.staysAsChanged(u, d) != ""
		for _, id := range d.On {
			if waits {
				break
			}
			x.putOn(u, id, &main)
			if len(d.On) > 1 {
				add(main.guarded(u))
				main = change{note: main.note, reason: d.Reason}
			}
		}
		for _, id := range d.Off {
			x.takeOff(u, id, &main)
			if len(d.Off) > 1 {
				add(main.guarded(u))
				main = change{note: main.note, reason: d.Reason}
			}
		}
		main.setPending(u, x.pendingOf(u, d))
		if !waits {
			x.answerMove(u, d, &main)
		}
		add(main.guarded(u))
		add(x.noteImages(u))
	} else if trouble := x.records.trouble[u.name]; trouble != "" && u.wanted(x.cluster) {
		c := change{note: noteUndecidable, reason: trouble}
		c.setPending(u, &registry.Pending{Version: registry.RecordVersion, Generation: u.rec.GetGeneration(), Text: trouble})
		add(c.guarded(u))
	}
	if u.modified == 0 && u.pended != 0 {
		c := change{note: "pending record collected"}
		c.guard(registry.UnitKey(u.name), 0)
		c.delete(registry.PendingKey(u.name), u.pended)
		add(c)
	}
	for _, id := range u.machines() {
		add(x.cleanUp(u, id, d))
	}
	if u.rec.GetTarget() == registry.Target_GONE && len(u.assigned) == 0 && !u.mayExist() && x.restore.unheardFor(u) == "" {
		c := change{note: noteDestroyed}
		c.delete(registry.UnitKey(u.name), u.modified)
		if u.pended != 0 {
			c.delete(registry.PendingKey(u.name), u.pended)
		}
		changes = slices.DeleteFunc(changes, func(other change) bool { return other.touches(registry.PendingKey(u.name)) })
		add(c)
	}
	return changes
}

// beforeReturn removes from a decision the machines that still have to stop the unit and are
// to get it again. An agent carries out a generation once: told to run a generation that it
// is just stopping, it would leave the unit stopped. So the stop has to finish first. Until
// then the unit also stays as it is on other machines. The same holds for its overlay networks.
func (x *index) beforeReturn(u *unitEntry, d placement.Decision) (now placement.Decision, returns bool) {
	on := slices.DeleteFunc(slices.Clone(d.On), func(id registry.MachineID) bool {
		a := u.assigned.at(id)
		return a.GetTarget() == registry.Target_GONE && (a.Generation >= u.rec.GetGeneration() || x.rollouts.waiting(u, id) != nil) ||
			x.overlays.awaitedOn(id, u.name)
	})
	if len(on) == 0 && len(d.On) > 0 {
		d.Off, returns = nil, true
	}
	d.On = on
	return d, returns
}

// putOn writes the assignment of u to a machine, if it is not as it should be.
func (x *index) putOn(u *unitEntry, id registry.MachineID, c *change) {
	want := &registry.Assignment{
		Version: registry.RecordVersion, File: x.textFor(u, id), Target: x.jobs.targetOn(u, id),
		Generation: u.rec.Generation, RestartGeneration: u.rec.RestartGeneration,
		Global:       x.cluster.IsGlobal(u.name) || x.follows(u),
		AllowUnknown: u.rec.AllowUnknown, VerifiedBy: u.rec.VerifiedBy,
		Secrets: u.rec.Secrets, Images: registry.Pinned(u.rec), Origin: int64(x.restore.originOn(u, id)),
	}
	u.carryTimer(id, want)
	has := u.assigned.at(id)
	want.RefusedBy, want.Refusal = x.refusals.first(u, id, want)
	if rollout.PhaseOf(u.rec) != rollout.Back { // a reload may not repair what a bad secret has done
		want.ReloadGeneration = reloadFor(has.Assignment, want)
	}
	if before := x.rollouts.waiting(u, id); before != nil {
		want = before
	}
	if guest := x.ingress.isGuest(u, id); guest != want.ForIngress {
		want = proto.CloneOf(want)
		want.ForIngress = guest
	}
	if has.Assignment != nil && proto.Equal(has.Assignment, want) {
		return
	}
	if x.standIns.restarts(u.name, has.Assignment, want) && (x.standIns.current(u, id) != nil || x.startsFirst(u)) && x.standIns.holdBack(u, id, want, c) {
		return
	}
	switch {
	case has.modified == 0:
		c.note = notePlaced
	case has.leaving():
		c.note = notePlacedAgain
	case sameOrders(has.Assignment, want):
		c.note = "assignment completed" // with what the machine found out, such as an image's digest
	default:
		c.note = noteUpdated
	}
	c.machine = id
	if has.modified == 0 {
		c.place(id, u.name, want)
		return
	}
	c.put(registry.AssignmentKey(id, u.name), want, has.modified)
	if c.note == noteUpdated {
		x.rollouts.guardDown(u, id, c)
	}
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
func (x *index) takeOff(u *unitEntry, id registry.MachineID, c *change) {
	has, m := u.assigned.at(id), x.machines.entry(id)
	c.machine = cmp.Or(c.machine, id)
	if c.note = noteTakenOff; len(c.ops) > 0 {
		c.note, c.leaves = noteMoved, id
	}
	wanted := u.wanted(x.cluster)
	if wanted && m.registered() {
		x.guardUnmadeVolumes(u, id, c)
	}
	switch {
	case !m.registered():
		c.delete(registry.AssignmentKey(id, u.name), has.modified)
		c.guard(registry.MachineKey(id), 0)
	case m.known.State == placement.Lost && wanted:
		c.delete(registry.AssignmentKey(id, u.name), has.modified)
		c.guard(registry.AliveKey(id), 0)
	default:
		departing := x.departing(u, id)
		departing.ForIngress = has.GetForIngress()
		c.put(registry.AssignmentKey(id, u.name), departing, has.modified)
		if m.known.Drained && wanted {
			c.guard(registry.SettingsKey(id), m.set)
			c.guard(registry.RebootKey(id), m.reboot.modified)
		}
	}
}

// textFor is the text of a unit that a machine is told to have: the one that it has, if the
// new one makes no difference there, until the unit restarts anyway.
func (x *index) textFor(u *unitEntry, id registry.MachineID) string {
	a := u.assigned.at(id)
	if !a.live() || a.RestartGeneration < u.rec.RestartGeneration || !x.files.alike(a.File, u.rec.File) {
		return u.rec.File
	}
	return a.File
}

func (x *index) gone(u *unitEntry) *registry.Assignment {
	return &registry.Assignment{
		Version: registry.RecordVersion, File: u.rec.File, Target: registry.Target_GONE, Generation: u.rec.Generation,
		TimerMoves: u.isTimer() && u.wanted(x.cluster), Origin: int64(x.restore.origin(u)),
	}
}

// cleanUp returns what has to be written about what is left of u on a machine
// where it is not to be.
func (x *index) cleanUp(u *unitEntry, id registry.MachineID, d placement.Decision) change {
	a, assigned := u.assigned.get(id)
	o, observed := u.observed.get(id)
	m := x.machines.entry(id)
	c := change{machine: id}
	if slices.Contains(d.On, id) || slices.Contains(d.Off, id) {
		return c
	}
	if end := x.standIns.end(u, id); len(end.ops) > 0 {
		return end
	}
	switch {
	case assigned && !m.registered():
		c.note = "assignment to a removed machine taken away"
		c.guard(registry.MachineKey(id), 0)
		c.delete(registry.AssignmentKey(id, u.name), a.modified)
	case a.GetLingers() && u.rec != nil && !x.lingers(u, id):
		return x.endLingering(u, id)
	case assigned && a.GetTarget() == registry.Target_GONE && o.GetGone() && o.Generation >= a.Generation:
		c.note = "unit is gone"
		c.delete(registry.AssignmentKey(id, u.name), a.modified)
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case assigned || !observed:
	case !m.registered() && !m.living:
		c.note = "observation of a removed machine collected"
		c.guard(registry.MachineKey(id), 0)
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case o.Observed == nil || !m.living || !m.registered():
	case o.Incarnation != m.alive.GetIncarnation() || !holdsUnit(o) && !x.mayOutliveRecord(u, id, d):
		c.note = "observation of the past collected"
		c.delete(registry.ObservedKey(id, u.name), o.modified)
	case x.unneeded(u, id, d):
		c.note, c.reason = noteUnclaimedOff, "the registry takes precedence"
		c.put(registry.AssignmentKey(id, u.name), x.gone(u), 0)
		return c.guarded(u)
	}
	return c
}

// mayOutliveRecord reports whether a machine may have started a destroyed unit since its report,
// as one does that was cut off during a pull. Once the record is deleted, nothing stops that copy.
func (x *index) mayOutliveRecord(u *unitEntry, id registry.MachineID, d placement.Decision) bool {
	return u.rec.GetTarget() == registry.Target_GONE && !u.observed.at(id).Gone && x.unneeded(u, id, d)
}

// unneeded says whether it is known for certain that an unclaimed unit does not
// belong on a machine: nobody wants it, or it runs where it should.
func (x *index) unneeded(u *unitEntry, id registry.MachineID, d placement.Decision) bool {
	ordered := u.modified > x.restore.revision // otherwise it may have been started, or changed, since the backup
	switch {
	case u.rec == nil || x.records.trouble[u.name] != "":
		return false
	case x.cluster.IsOverlay(u.name):
		return x.machines.byID[id].known.State == placement.Ready && !x.overlays.neededOn(id, u.name) && !x.ingress.awaitsSlice(id, u.name)
	case !u.wanted(x.cluster):
		return ordered
	case x.cluster.IsGlobal(u.name):
		return ordered && x.machines.byID[id].known.State == placement.Ready
	case len(d.On) != 1 || d.On[0] == id:
		return false
	}
	if o := x.cluster.Unit(u.name).Options; o.Fencing > unit.FencingNone || len(o.Addresses()) > 0 {
		return true // its new machine waits until it is gone here
	}
	return (ordered || x.files.alike(u.observed.at(id).File, u.rec.File)) && x.confirmed(u, d.On[0])
}

// confirmed says whether a machine has done what it was assigned about u.
func (x *index) confirmed(u *unitEntry, id registry.MachineID) bool {
	a, o := u.assigned.at(id), u.observed.at(id)
	if a.Assignment == nil || !x.machines.isCurrent(id, o) || o.Generation < a.Generation || o.Reason != "" {
		return false
	}
	if !x.files.alike(o.File, a.File) { // an older leader sends a new text even if the machine needn't take it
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
