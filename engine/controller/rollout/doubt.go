package rollout

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// Between a machine's failure and the move of its units, their last reports still say that they
// serve. A rollout waits for such an instance as for one that starts. The wait is limited, since gossip
// may be wrong for good, and the brake may keep units on a dead machine.

// doubtRecheck is how often a doubt is looked at again: it may end without any event.
const doubtRecheck = 250 * time.Millisecond

// IsInDoubt says that an instance may have gone down with its machine, and will soon be heard of or moved.
func (ro *Controller) IsInDoubt(u *state.Unit, id registry.MachineID, now time.Time) bool {
	switch m := ro.Machines.ByID[id]; {
	case m == nil:
		return false
	case m.Known.State == placement.Lost:
		return u.Pending == nil && !u.Finished() && !ro.Cluster.Unit(u.Name).OnSeveral()
	case m.Away != nil: // only its clusterd has stopped
		return false
	case !m.Living:
		return now.Sub(m.Missing) < ro.Timing.Grace
	case !ro.isSuspect(id):
		return false
	}
	if ro.suspected[id].IsZero() {
		ro.suspected[id] = now
	}
	return now.Sub(ro.suspected[id]) < ro.Timing.Grace
}

// isUnjudged says that an instance runs the new version while its machine's clusterd is stopped, and had not
// passed its checks by then. It may be failing, so it keeps its place in the update.
func (ro *Controller) isUnjudged(u *state.Unit, id registry.MachineID, c rolling.Instance) bool {
	if c.State != rolling.Away || !c.New || c.Untouched {
		return false
	}
	m := ro.Machines.ByID[id]
	mayReturn := m != nil && m.Away != nil && m.Known.State != placement.Lost
	o := u.Observed.At(id)
	isStarting := o.GetGeneration() < u.Record.Generation || o.GetHealth() == "starting"
	hasChecks := o.GetHealth() != "" || o.GetBackend() != nil
	// A returning clusterd reports before its machine counts as ready, and without the watch.
	isUnchecked := u.WatchOn(id).Withholds() || isStarting && hasChecks
	isFailing := o.GetSub() == "auto-restart" || o.GetActive() == "failed" || o.GetHealth() == "unhealthy"
	return mayReturn && (isUnchecked || isFailing)
}

// confirmRecheck is how often the answer to a ping is looked for. confirmMax is how long: by then
// gossip suspects a machine that has failed, so only the pings are lost.
const confirmRecheck, confirmMax = 10 * time.Millisecond, 5 * time.Second

// extendWatch keeps the first instance from settling until its machine has answered a ping. The machine
// may have failed so late in the watch that nobody suspects it yet.
func (ro *Controller) extendWatch(g *group, now time.Time) {
	othersWait := slices.ContainsFunc(g.Instances, func(c rolling.Instance) bool { return !c.New })
	if g.Back || !othersWait {
		return
	}
	var unconfirmed []int
	for i, c := range g.Instances {
		end := c.Since.Add(g.Settle)
		isWatched := c.New && !c.Untouched && c.State == rolling.Healthy
		if !isWatched || now.Before(end) {
			continue
		}
		id := g.instances[i].machine
		wasWaitedFor := !ro.suspected[id].IsZero() // by IsInDoubt, for all of its time
		needsPing := !wasWaitedFor && now.Sub(end) < confirmMax && ro.Machines.Gossip.Liveness(id) != state.Unknown
		if !needsPing || ro.Machines.Gossip.Confirm(id, end) {
			return // this instance proves the version
		}
		unconfirmed = append(unconfirmed, i)
	}
	for _, i := range unconfirmed {
		g.Instances[i].Since = now.Add(confirmRecheck - g.Settle) // its sample keeps the true time
	}
}

func (ro *Controller) isSuspect(id registry.MachineID) bool {
	l := ro.Machines.Gossip.Liveness(id)
	return l == state.Suspect || l == state.Dead
}

// endSuspicions forgets the machines that answer again, or were removed.
func (ro *Controller) endSuspicions(time.Time) {
	maps.DeleteFunc(ro.suspected, func(id registry.MachineID, _ time.Time) bool {
		return ro.Machines.ByID[id] == nil || !ro.isSuspect(id)
	})
}
