package engine

import (
	"iter"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// What is decided for one machine together is written together, and wakes it once.
// But nothing of a part can be written until all of it is decided, and it takes a
// kilobyte per unit.
const (
	partMin        = 30_000         // units that are decided at once
	partPerMachine = 30             // or this many per machine, if that is more
	partFirst      = state.CacheMax // the first part is smaller: nothing is written until it is decided
)

// partSize is how many units are decided at once, at most.
func (x *index) partSize() int {
	if x.part > 0 {
		return x.part
	}
	return max(partMin, partPerMachine*len(x.Machines.ByID))
}

// decide yields what has to be written at this moment, for all that changed
// since it was last called, in parts: one may be written while the next is
// decided. What it yields counts as done; what does not commit is to be reverted.
// When the registry isn't this cluster's, it decides nothing.
func (x *index) decide(now time.Time) iter.Seq[[]state.Change] {
	return func(yield func([]state.Change) bool) {
		if x.frozen != "" {
			return
		}
		x.judgeMachines(now)
		x.hooks.BeginPass.Call(now)
		todo, prepared := x.prepare(now)
		todo = x.Queue.WithDue(todo)
		x.Queue.Dirty = state.Emptied(x.Queue.Dirty)
		x.late = false
		if len(todo) > 0 {
			x.limit.refill(now)
		}
		todo = slices.DeleteFunc(todo, func(name unit.Name) bool {
			for _, withholds := range x.hooks.Withholds.All {
				if withholds(name) {
					return true
				}
			}
			later := x.postpone(name)
			state.SetMember(x.Queue.Dirty, name, later)
			return later
		})
		most := x.partSize()
		size := min(partFirst, most)
		if len(todo) > size {
			todo = x.Cluster.Sort(todo)
		}
		written := x.assigner.Written(prepared)
		if len(prepared) > 0 && !yield(prepared) {
			x.Queue.Mark(todo...)
			return
		}
		for rest := todo; len(rest) > 0; size = min(2*size, most) {
			part := rest[:min(len(rest), size)]
			if len(rest) < len(todo) { // the sync has left only the first part in the cache
				x.Records.CacheOnly(part)
			}
			rest = rest[len(part):]
			changes := x.assigner.DecidePart(part, written)
			if len(changes) > 0 && !yield(changes) {
				x.Queue.Mark(rest...)
				return
			}
			if len(rest) > 0 {
				for _, c := range changes {
					written[c.Unit] = true
				}
			}
		}
		if !decideEach(x.phases.afterPlacement, now, yield) {
			return
		}
		x.Queue.SweepOn(x.Records)
		if !decideEach(x.phases.afterSweep, now, yield) {
			return
		}
		if changes := x.Files.Collect(now); len(changes) > 0 {
			yield(changes)
		}
	}
}

// prepare syncs the dirty units, and runs the controllers that come before placement. It returns
// the units that are to be decided, and the controllers' changes.
func (x *index) prepare(now time.Time) (todo []unit.Name, changes []state.Change) {
	todo = x.syncDirty()
	for _, c := range x.phases.beforePlacement {
		marked := len(x.Queue.Dirty)
		changes = append(changes, c.Decide(now)...)
		if x.Queue.Stale || len(x.Queue.Dirty) > marked {
			x.Queue.Stale = false
			todo = x.syncDirty()
		}
	}
	return todo, changes
}

// decideEach yields the changes of each controller. It returns false once yield does.
func decideEach(controllers []controller.Decider, now time.Time, yield func([]state.Change) bool) bool {
	for _, c := range controllers {
		if changes := c.Decide(now); len(changes) > 0 && !yield(changes) {
			return false
		}
	}
	return true
}

// postpone says that the limit on evictions keeps a unit on its lost machine a
// little longer.
func (x *index) postpone(name unit.Name) bool {
	if x.Records.Trouble[name] != "" || x.Queue.Globals[name] || !x.Cluster.Wanted(name) {
		return false
	}
	for id, p := range x.Cluster.Where(name) {
		if m := x.Machines.ByID[id]; !p.Leaving && m != nil && m.Known.State == placement.Lost && m.Registered() && !x.limit.allow() {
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
		x.syncUnit(x.Records.Unit(name))
	}
}

// deadline is the earliest moment at which time alone changes an answer; zero
// when there is none.
func (x *index) deadline(now time.Time) time.Time {
	if x.frozen != "" {
		return time.Time{}
	}
	if x.Queue.Sweeping {
		return now
	}
	next := x.Machines.NextJudgement(now)
	for _, deadline := range x.hooks.Deadline.All {
		next = state.Earlier(next, deadline())
	}
	if x.late {
		next = state.Earlier(next, now.Add(time.Second/time.Duration(x.Timing.EvictionsPerSecond)*10))
	}
	return state.Earlier(next, x.Files.Deadline())
}
