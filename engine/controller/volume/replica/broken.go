package replica

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// machine shows a live machine with a broken pool as a lost one. It counts as fenced once it knows
// of the present term: if its pool comes back, it will not serve an earlier one.
func (k *decider) machine(id string) Machine {
	m := k.Cluster.Machine(id)
	if k.isBroken(id) {
		m.Ready, m.Fenced = false, k.Reports[id].BrokenTerm.Compare(k.d.Term) == 0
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

// leaveBrokenPrimary begins an election, if that can lead to another primary.
func (k *decider) leaveBrokenPrimary() {
	broken := Condition{k.d.Primary, "broken"}
	replaceable := k.Wanted && len(k.d.Standbys) > 0 || k.firstPrimary() != ""
	if !k.hasLasted(broken, brokenAfter) || !replaceable {
		k.decline(k.machine(k.d.Primary).Name + " has a broken pool")
		return
	}
	k.begin(registry.DatasetPhase_DATASET_ELECTING)
	k.d.StoppedMs = k.age(broken).Milliseconds()
	k.d.SilentMs = k.d.StoppedMs
}

// firstPrimary is a machine on which volumes can begin that their broken primary never made; empty: none.
func (k *decider) firstPrimary() string {
	hasData := k.d.Started || k.HasPlainData || len(k.strangers()) > 0
	if hasData || !k.isBroken(k.d.Primary) || !k.machine(k.d.Primary).Fenced {
		return ""
	}
	return k.Cluster.Standby(k.d.Machines())
}

func (k *decider) beginElsewhere() {
	from, to := k.d.Primary, k.firstPrimary()
	k.Event = fmt.Sprintf("begins on %s, because %s has a broken pool", k.machine(to).Name, k.machine(from).Name)
	k.promote(to, "")
	k.d.Started, k.d.Standbys, k.d.Dropped = false, nil, slices.Concat(k.d.Dropped, k.d.Standbys)
}

// neverHadCopy says that a machine's pool was broken before it got any data.
func (k *decider) neverHadCopy(id string) bool {
	return k.isBroken(id) && !k.Reports[id].HasData()
}
