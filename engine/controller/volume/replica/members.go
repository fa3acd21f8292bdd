package replica

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// machine shows a live machine with a broken pool as a lost one. It counts as fenced once it knows
// of the present term: if its pool comes back, it will not serve an earlier one.
func (k *decider) machine(id string) Machine {
	m := k.Cluster.Machine(id)
	if k.isBroken(id) {
		m.Ready = false
		m.Fenced = k.Reports[id].BrokenTerm.Compare(k.d.Term) == 0
	}
	if k.isDismissed(id) { // see awaitsKill
		m.Ready = false
		m.Fenced = true
	}
	return m
}

func (k *decider) isBroken(id string) bool {
	return k.Reports[id].GetBroken() != "" && k.Cluster.Machine(id).Ready
}

// isDismissed says that the present election leaves out a live primary.
func (k *decider) isDismissed(id string) bool {
	return id == k.d.Primary && k.d.DismissalOf(id) != nil && k.Cluster.Machine(id).Ready
}

// stallOf is what a live machine reports; nil: it makes progress, or its pool is broken.
func (k *decider) stallOf(id string) *registry.Stall {
	if !k.Cluster.Machine(id).Ready || k.isBroken(id) {
		return nil
	}
	stall := k.Reports[id].GetStall()
	if failsRounds(stall) && k.current(id) == nil {
		return nil
	}
	return stall
}

// setBack is what the primary has reported of writes that it no longer has; nil: nothing.
func (k *decider) setBack() *registry.SetBack { return k.current(k.d.Primary).GetSetBack() }

// offersWholeCopy says that a standby has answered in this election, with a complete snapshot.
func (k *decider) offersWholeCopy(id string) bool {
	return k.machine(id).Ready && k.current(id).GetComplete()
}

// isGone says that a standby takes no snapshots, and that the primary is not to blame.
func (k *decider) isGone(id string) bool {
	return k.machine(id).Lost || k.isBroken(id) || slices.Contains(k.current(k.d.Primary).GetFailing(), id)
}

// neverHadCopy says that a machine's pool was broken before it got any data.
func (k *decider) neverHadCopy(id string) bool {
	return k.isBroken(id) && !k.Reports[id].HasData()
}

// strangers are the machines that report data, and are not members.
func (k *decider) strangers() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.Reports)), func(id string) bool {
		return !k.Reports[id].HasData() || k.machine(id).Removed || slices.Contains(k.d.Members(), id)
	})
}

// listedStandbys are those that the primary last knew to be current.
func (k *decider) listedStandbys() []string {
	if k.d.Confirming != nil {
		return k.d.Confirming.Standbys
	}
	return k.Reports[k.d.Primary].GetInSync()
}
