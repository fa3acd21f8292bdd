package engine

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// isTimer reports whether a unit is a timer. Like a job, a timer leaves its
// machine before it goes to another: it never elapses on both, and it takes its
// state along.
func (u *unitEntry) isTimer() bool { return u.name.Type() == "timer" }

// keepTrigger writes into a timer's record where it stood on a machine that it has left:
// that machine's report is deleted then.
func (js *jobs) keepTrigger(u *unitEntry) change {
	c := change{unit: u.name, note: "timer's last run kept"}
	if !u.isTimer() || u.rec == nil {
		return c
	}
	next := proto.CloneOf(u.rec)
	for id, o := range u.observed.all() {
		if o.Observed == nil || !js.hasLeft(u, id) {
			continue
		}
		next.LastTriggerUnixUs = max(next.LastTriggerUnixUs, o.LastTriggerUnixUs)
		if o.Timer == nil {
			continue
		}
		before := next.Timer.GetTriggeredUnixUs()
		next.Timer = registry.MergeTimers(next.Timer, o.Timer)
		if at := next.Timer.TriggeredUnixUs; at > before && next.Timer.Unfinished() && u.rec.Target == registry.Target_LAUNCHED {
			c.note, c.machine = noteInterrupted, id
			c.reason = fmt.Sprintf("its run of %s did not finish; it runs again", time.UnixMicro(at).UTC().Format("2006-01-02 15:04:05 MST"))
		}
	}
	if !proto.Equal(next, u.rec) {
		c.put(registry.UnitKey(u.name), next, u.modified)
	}
	return c
}

// hasLeft says whether a machine's report of a timer is its last one, and still counts. A
// machine that returns after the timer was started elsewhere has nothing to add: what elapsed
// there meanwhile started nothing.
func (js *jobs) hasLeft(u *unitEntry, id registry.MachineID) bool {
	for other, a := range u.assigned.all() {
		if other != id && a.GetTarget() == registry.Target_LAUNCHED {
			return false
		}
	}
	_, assigned := u.assigned.get(id)
	return !assigned || u.observed.at(id).Gone || !js.machines.mayRun(id, js.cluster.Unit(u.name).Options.Fencing)
}

// carryTimer adds to an assignment where a timer stood before it was started on that machine.
func (u *unitEntry) carryTimer(id registry.MachineID, to *registry.Assignment) {
	to.LastTriggerUnixUs, to.Timer = u.rec.LastTriggerUnixUs, u.rec.Timer
	if a := u.assigned.at(id); a.GetTarget() == registry.Target_LAUNCHED {
		to.LastTriggerUnixUs, to.Timer = a.LastTriggerUnixUs, a.Timer
	}
}
