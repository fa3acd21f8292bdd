package replica

import "slices"

// noteBarrier records the primary's answer to a barrier, and which standbys it has left out.
func (k *decider) noteBarrier() {
	r := k.current(k.d.Primary)
	if r == nil || k.d.InElection() {
		return
	}
	switch {
	case k.d.BarrierPassed < r.BarrierPassed && r.BarrierPassed <= k.d.BarrierAsked:
		k.d.BarrierPassed, k.d.MissedBarrier = r.BarrierPassed, slices.Concat(k.d.Standbys, k.d.Dropped)
	case k.d.BarrierPassed < k.d.BarrierAsked: // the primary need not wait for a standby that is dead and out of sync
		for _, id := range k.d.Standbys {
			if !k.machine(id).Ready && !slices.Contains(k.d.MissedBarrier, id) {
				k.d.MissedBarrier = append(k.d.MissedBarrier, id)
			}
		}
	}
	k.d.MissedBarrier = slices.DeleteFunc(k.d.MissedBarrier, func(id string) bool {
		return id == k.d.Primary || slices.Contains(r.InSync, id) || !slices.Contains(k.d.Machines(), id)
	})
}

// missedBarrier says that the newest copy in an election may lack writes that were confirmed as durable.
// It has them if any standby that has answered does. Nothing is known of a barrier that was skipped.
func (k election) missedBarrier(best string) bool {
	if k.d.AwaitsSkippedBarrier() {
		return true
	}
	vouches := func(id string) bool {
		return k.machine(id).Ready && k.current(id).GetComplete() && !slices.Contains(k.d.MissedBarrier, id)
	}
	return slices.Contains(k.d.MissedBarrier, best) && !slices.ContainsFunc(k.d.Standbys, vouches)
}
