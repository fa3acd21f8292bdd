package engine

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// What is decided for one machine together is written together, and wakes it once.
// But nothing of a part can be written until all of it is decided, and it takes a
// kilobyte per unit.
const (
	partMin        = 30_000   // units that are decided at once
	partPerMachine = 30       // or this many per machine, if that is more
	partFirst      = cacheMax // the first part is smaller: nothing is written until it is decided
)

// partSize is how many units are decided at once, at most.
func (x *index) partSize() int {
	if x.part > 0 {
		return x.part
	}
	return max(partMin, partPerMachine*len(x.machines.byID))
}

// decide yields what has to be written at this moment, for all that changed
// since it was last called, in parts: one may be written while the next is
// decided. What it yields counts as done; what does not commit is to be reverted.
// When the registry isn't this cluster's, it decides nothing.
func (x *index) decide(now time.Time) iter.Seq[[]change] {
	return func(yield func([]change) bool) {
		if x.frozen != "" {
			return
		}
		x.judgeMachines(now)
		x.standIns.wake(now)
		todo := x.syncDirty()
		turns, versions := x.rollouts.decide(now)
		versions = append(versions, x.secrets.decide(now, versions)...)
		if len(turns) > 0 { // what their new versions ask for counts from now on
			x.queue.mark(turns...)
			todo = x.syncDirty()
		}
		marked := len(x.queue.dirty)
		for _, ext := range x.extensions {
			versions = append(versions, ext.prepare(now)...)
		}
		if len(x.queue.dirty) > marked {
			todo = x.syncDirty()
		}
		versions = append(versions, x.networks.decide()...)
		todo = x.queue.withDue(todo)
		x.queue.dirty = emptied(x.queue.dirty)
		x.late = false
		if len(todo) > 0 {
			x.limit.refill(now)
		}
		todo = slices.DeleteFunc(todo, func(name unit.Name) bool {
			if slices.ContainsFunc(x.extensions, func(ext extension) bool { return ext.withholds(name) }) {
				return true
			}
			later := x.postpone(name)
			setMember(x.queue.dirty, name, later)
			return later
		})
		most := x.partSize()
		size := min(partFirst, most)
		if len(todo) > size {
			todo = x.cluster.Sort(todo)
		}
		written := map[unit.Name]bool{}
		for _, c := range versions {
			for _, name := range c.units() {
				if written[name] = true; x.standIns.of[name] {
					written[name.StandIn()] = true
				}
			}
		}
		if len(versions) > 0 && !yield(versions) {
			x.queue.mark(todo...)
			return
		}
		for rest := todo; len(rest) > 0; size = min(2*size, most) {
			part := rest[:min(len(rest), size)]
			if len(rest) < len(todo) { // the sync has left only the first part in the cache
				x.records.cacheOnly(part)
			}
			rest = rest[len(part):]
			changes := x.decidePart(part, written)
			if len(changes) > 0 && !yield(changes) {
				x.queue.mark(rest...)
				return
			}
			if len(rest) > 0 {
				for _, c := range changes {
					written[c.unit] = true
				}
			}
		}
		if changes := x.datasets.decide(x.identity.Epoch, now); len(changes) > 0 && !yield(changes) {
			return
		}
		if changes := x.releases.decide(x.identity, x.restore.revision, now); len(changes) > 0 && !yield(changes) {
			return
		}
		x.queue.sweepOn(x.records)
		if changes := x.reboots.decide(now); len(changes) > 0 && !yield(changes) {
			return
		}
		if changes := x.files.collect(now); len(changes) > 0 {
			yield(changes)
		}
	}
}

// decidePart decides some units that were synced. Too little is known about
// those written since the registry was last looked at: they are decided again
// once that is seen.
func (x *index) decidePart(names []unit.Name, written map[unit.Name]bool) []change {
	decidable := make([]unit.Name, 0, len(names))
	others := map[unit.Name]bool{}
	for _, name := range names {
		switch {
		case written[name]:
			x.queue.dirty[name] = true
		case x.records.decidable(name):
			decidable = append(decidable, name)
		default:
			others[name] = true
		}
	}
	changes := make([]change, 0, len(decidable))
	made := map[unit.Name]bool{}
	decisions := x.handlers.addTo(x.cluster.Plan(decidable))
	x.restore.unplaceWaitingMembers(decisions, x.records)
	for _, d := range x.overlays.addTo(decisions, decidable, x.ingress.joined) {
		if written[d.Unit] {
			x.queue.dirty[d.Unit] = true
			continue
		}
		setMember(x.unplaced, d.Unit, (len(d.On) == 0 || len(d.Refusals) > 0) && x.cluster.Wanted(d.Unit))
		x.kept.setInstance(d.Unit, len(d.Refusals) > 0 && placement.Keeps(d.Refusals[0].Rule))
		if x.rollouts.noteObstacle(d) {
			continue
		}
		if instances := x.instantiate(d.Unit, made); len(instances) > 0 {
			changes = append(changes, instances...)
			x.queue.dirty[d.Unit] = true // it is placed with them
			continue
		}
		changes = append(changes, x.changesOf(x.records.unit(d.Unit), d)...)
		delete(others, d.Unit) // it follows one that moved
	}
	for name := range others {
		changes = append(changes, x.changesOf(x.records.unit(name), placement.Decision{Unit: name})...)
	}
	slices.SortStableFunc(changes, x.inWritingOrder)
	return changes
}

// inWritingOrder sorts changes by unit, with overlay networks before their members.
func (x *index) inWritingOrder(a, b change) int {
	switch first, second := x.cluster.IsOverlay(a.unit), x.cluster.IsOverlay(b.unit); {
	case first && !second:
		return -1
	case second && !first:
		return 1
	}
	return cmp.Compare(a.unit, b.unit)
}

// follows says whether a unit is on its machines only for the sake of other units there.
func (x *index) follows(u *unitEntry) bool {
	return x.cluster.IsOverlay(u.name) || x.handlers.follows(u)
}

// postpone says that the limit on evictions keeps a unit on its lost machine a
// little longer.
func (x *index) postpone(name unit.Name) bool {
	if x.records.trouble[name] != "" || x.globals[name] || !x.cluster.Wanted(name) {
		return false
	}
	for id, p := range x.cluster.Where(name) {
		if m := x.machines.byID[id]; !p.Leaving && m != nil && m.known.State == placement.Lost && m.registered() && !x.limit.allow() {
			x.late = true
			return true
		}
	}
	return false
}

// revert takes back what deciding about units did to the placement index: the
// index matches the registry again.
func (x *index) revert(names []unit.Name) {
	for _, name := range names {
		x.syncUnit(x.records.unit(name))
	}
}

// deadline is the earliest moment at which time alone changes an answer; zero
// when there is none.
func (x *index) deadline(now time.Time) time.Time {
	if x.frozen != "" {
		return time.Time{}
	}
	if x.queue.sweeping {
		return now
	}
	next := earlier(earlier(x.machines.nextJudgement(now), x.rollouts.deadline()), x.reboots.due)
	next = earlier(earlier(next, x.standIns.deadline()), x.datasets.deadline())
	for _, ext := range x.extensions {
		next = earlier(next, ext.deadline())
	}
	if x.late {
		next = earlier(next, now.Add(time.Second/time.Duration(x.timing.EvictionsPerSecond)*10))
	}
	return earlier(earlier(next, x.releases.deadline()), x.files.deadline())
}

// departure is what becomes of a unit on a machine that units are to leave.
type departure int

const (
	unconcerned   departure = iota // nothing of it runs, or it follows other units
	staysPut                       // no other machine takes it
	leavesSoon                     // it is leaving, or has yet to be decided
	keptAvailable                  // MinAvailable= keeps it there
)

func (x *index) departureOf(id registry.MachineID, name unit.Name) departure {
	switch u := x.records.unit(name); {
	case u.finished(), x.follows(u):
		return unconcerned
	case x.globals[name], x.records.trouble[name] != "":
		return staysPut
	case x.queue.dirty[name] || !x.unplaced[name] || x.cluster.Places(name)[id].Leaving || x.datasets.moving(name):
		return leavesSoon
	case x.kept.siblings(name)[name]:
		return keptAvailable
	}
	return staysPut
}
