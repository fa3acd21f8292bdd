package job

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// keepTrigger writes into a timer's record where it stood on a machine that it has left:
// that machine's report is deleted then.
func (js *Controller) keepTrigger(u *state.Unit) state.Change {
	c := state.Change{Unit: u.Name, Note: "timer's last run kept"}
	if !u.IsTimer() || u.Record == nil {
		return c
	}
	next := proto.CloneOf(u.Record)
	for id, o := range u.Observed.All() {
		if o.Observed == nil || !js.hasLeft(u, id) {
			continue
		}
		next.LastTriggerUnixUs = max(next.LastTriggerUnixUs, o.LastTriggerUnixUs)
		if o.Timer == nil {
			continue
		}
		before := next.Timer.GetTriggeredUnixUs()
		next.Timer = registry.MergeTimers(next.Timer, o.Timer)
		if at := next.Timer.TriggeredUnixUs; at > before && next.Timer.Unfinished() && u.Record.Target == registry.Target_LAUNCHED {
			c.Note, c.Machine = "timer's run interrupted", id
			c.Event = registry.EventInterrupted
			c.Reason = fmt.Sprintf("its run of %s did not finish; it runs again", time.UnixMicro(at).UTC().Format("2006-01-02 15:04:05 MST"))
		}
	}
	if !proto.Equal(next, u.Record) {
		c.Put(registry.UnitKey(u.Name), next, u.Modified)
	}
	return c
}

// hasLeft says whether a machine's report of a timer is its last one, and still counts. A
// machine that returns after the timer was started elsewhere has nothing to add: what elapsed
// there meanwhile started nothing.
func (js *Controller) hasLeft(u *state.Unit, id registry.MachineID) bool {
	for other, a := range u.Assigned.All() {
		if other != id && a.GetTarget() == registry.Target_LAUNCHED {
			return false
		}
	}
	_, assigned := u.Assigned.Get(id)
	return !assigned || u.Observed.At(id).Gone || !js.Machines.MayRun(id, u.Name, js.Cluster.Unit(u.Name).Options.Fencing)
}

// CarryTimer adds to an assignment where a timer stood before it was started on that machine.
func (*Controller) CarryTimer(u *state.Unit, id registry.MachineID, to *registry.Assignment) {
	to.LastTriggerUnixUs, to.Timer = u.Record.LastTriggerUnixUs, u.Record.Timer
	if a := u.Assigned.At(id); a.GetTarget() == registry.Target_LAUNCHED {
		to.LastTriggerUnixUs, to.Timer = a.LastTriggerUnixUs, a.Timer
	}
}
