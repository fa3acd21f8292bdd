package release

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// retryTime is how long a compose service may keep exiting. Its number of retries is derived from the same time.
const retryTime = 90 * time.Second

// crashLoop times the exits of a unit. A run takes its time, too, so their number alone does not bound an outage.
type crashLoop struct {
	machine registry.MachineID // whose clock gives the times
	began   time.Time          // the start of the first run that was seen to exit, or to follow an exit
	retries uint32             // how many it had when its time was up; 0: it is not
}

// after returns the loop after a report. Only an exit ends the time: the last run may be the one that works.
func (l crashLoop) after(id registry.MachineID, o *registry.Observed) crashLoop {
	hasExited := o.State() == registry.InstanceRestarting
	hasCrashed := hasExited || o.GetRestarts() > 0
	if l.retries > 0 || o.GetMainStartUnixUs() == 0 || !hasCrashed {
		return l
	}
	if l.machine != id {
		l = crashLoop{machine: id, began: time.UnixMicro(o.MainStartUnixUs)}
	}
	if hasExited && o.Restarts > 1 && time.UnixMicro(o.SinceUnixUs).Sub(l.began) >= retryTime {
		l.retries = o.Restarts - 1
	}
	return l
}

// retriesOf is how often a unit, or its stand-in, may exit. A compose service may exit until another one is
// ready. Once it has nothing to wait for, it gets one more start.
func (rs *Controller) retriesOf(u *state.Unit) uint32 {
	granted := rs.Files.RetriesOf(u)
	principal, _ := u.Name.StandsInFor()
	r := rs.underWay[rs.Records.Unit(principal).Record.GetSet()]
	isReleased := r != nil && r.members[principal] != nil && r.Phase == registry.ReleasePhase_RELEASE_FORWARD
	if granted == 0 || !isReleased {
		return granted
	}
	var restarts uint32
	for id, o := range u.Observed.All() {
		if a := u.Assigned.At(id); o.GetGeneration() >= a.GetGeneration() {
			restarts = max(restarts, o.GetRestarts())
			if a.Live() && o.GetGeneration() >= u.Record.GetGeneration() {
				r.crashLoops[u.Name] = r.crashLoops[u.Name].after(id, o.Observed)
			}
		}
	}
	if used := r.crashLoops[u.Name].retries; used > 0 {
		granted = min(granted, used)
	}
	if restarts == 0 { // which spares most units the look at all others
		return granted
	}
	if slices.ContainsFunc(r.NotAfter(r.members[principal]), (*steps.Member).MayBeAwaited) {
		delete(r.lastRetries, u.Name)
		return granted
	}
	if r.lastRetries[u.Name] == 0 {
		r.lastRetries[u.Name] = restarts
	}
	return min(granted, r.lastRetries[u.Name])
}
