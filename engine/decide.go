package engine

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/unit"
)

// What is decided for one machine together is written together, and wakes it once.
// But nothing of a part can be written until all of it is decided, and it takes a
// kilobyte per unit.
const (
	partLeast      = 30_000       // units that are decided at once
	partPerMachine = 30           // or this many per machine, if that is more
	partFirst      = recalledMost // the first part is smaller: nothing is written until it is decided
)

// partSize is how many units are decided at once, at most.
func (x *index) partSize() int {
	if x.part > 0 {
		return x.part
	}
	return max(partLeast, partPerMachine*len(x.machines))
}

// decide yields what has to be written at this moment, for all that changed
// since it was last called, in parts: one may be written while the next is
// decided. What it yields counts as done; what does not commit is to be reverted.
// When the registry isn't this cluster's, it decides nothing.
func (x *index) decide(now time.Time) iter.Seq[[]change] {
	return func(yield func([]change) bool) {
		if x.identity.frozen != "" {
			return
		}
		x.judgeMachines(now)
		todo := x.syncDirty()
		turns, versions := x.rollOn(now)
		if len(turns) > 0 { // what their new versions ask for counts from now on
			for _, name := range turns {
				x.dirty[name] = true
			}
			todo = x.syncDirty()
		}
		todo = x.withDue(todo)
		x.dirty = emptied(x.dirty)
		x.late = false
		if len(todo) > 0 {
			x.limit.refill(now)
		}
		todo = slices.DeleteFunc(todo, func(name unit.Name) bool {
			later := x.postpone(name)
			setMember(x.dirty, name, later)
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
				written[name] = true
			}
		}
		if len(versions) > 0 && !yield(versions) {
			for _, name := range todo {
				x.dirty[name] = true
			}
			return
		}
		for rest := todo; len(rest) > 0; size = min(2*size, most) {
			part := rest[:min(len(rest), size)]
			rest = rest[len(part):]
			changes := x.decidePart(part, written)
			if len(changes) > 0 && !yield(changes) {
				for _, name := range rest {
					x.dirty[name] = true
				}
				return
			}
			if len(rest) > 0 {
				for _, c := range changes {
					written[c.unit] = true
				}
			}
		}
		x.sweepOn()
		if changes := x.rebootOn(now); len(changes) > 0 && !yield(changes) {
			return
		}
		if changes := x.collectFiles(now); len(changes) > 0 {
			yield(changes)
		}
	}
}

// withDue adds what was due when this engine was elected. It was synced then.
func (x *index) withDue(todo []unit.Name) []unit.Name {
	if len(x.due) == 0 {
		return todo
	}
	for name := range x.due {
		if !x.dirty[name] {
			todo = append(todo, name)
		}
	}
	x.due = emptied(x.due)
	slices.Sort(todo)
	return todo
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
			x.dirty[name] = true
		case x.decidable(name):
			decidable = append(decidable, name)
		default:
			others[name] = true
		}
	}
	var changes []change
	made := map[unit.Name]bool{}
	for _, d := range x.withHandlers(x.cluster.Plan(decidable)) {
		if written[d.Unit] {
			x.dirty[d.Unit] = true
			continue
		}
		setMember(x.unplaced, d.Unit, (len(d.On) == 0 || len(d.Refusals) > 0) && x.cluster.Wanted(d.Unit))
		x.keep(d)
		if x.noteObstacle(d) {
			continue
		}
		if instances := x.instantiate(d.Unit, made); len(instances) > 0 {
			changes = append(changes, instances...)
			x.dirty[d.Unit] = true // it is placed with them
			continue
		}
		changes = append(changes, x.changesOf(x.recall(d.Unit), d)...)
		delete(others, d.Unit) // it follows one that moved
	}
	for name := range others {
		changes = append(changes, x.changesOf(x.recall(name), placement.Decision{Unit: name})...)
	}
	slices.SortStableFunc(changes, func(a, b change) int { return cmp.Compare(a.unit, b.unit) })
	return changes
}

// decidable says whether placement can be asked about a unit that was synced.
func (x *index) decidable(name unit.Name) bool {
	return x.trouble[name] == "" && !x.unrecorded[name]
}

// postpone says that the limit on evictions keeps a unit on its lost machine a
// little longer.
func (x *index) postpone(name unit.Name) bool {
	if x.trouble[name] != "" || x.globals[name] || !x.cluster.Wanted(name) {
		return false
	}
	for id, p := range x.cluster.Where(name) {
		if m := x.machines[id]; !p.Leaving && m != nil && m.known.State == placement.Lost && m.registered() && !x.limit.take() {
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
		x.syncUnit(x.recall(name))
	}
}

// deadline is the earliest moment at which time alone changes an answer; zero
// when there is none.
func (x *index) deadline(now time.Time) time.Time {
	if x.identity.frozen != "" {
		return time.Time{}
	}
	if x.sweeping {
		return now
	}
	next := earlier(earlier(x.nextJudgement(now), x.nextRoll()), x.rebootAt)
	if x.late {
		next = earlier(next, now.Add(time.Second/time.Duration(x.timing.EvictionsPerSecond)*10))
	}
	for _, since := range x.unused {
		if !since.IsZero() {
			next = earlier(next, since.Add(x.timing.FileGrace))
		}
	}
	return next
}
