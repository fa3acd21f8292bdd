package release

import (
	"slices"

	"github.com/clusterd/clusterd/engine/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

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
		if o.GetGeneration() >= u.Assigned.At(id).GetGeneration() {
			restarts = max(restarts, o.GetRestarts())
		}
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
