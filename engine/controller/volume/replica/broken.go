package replica

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// diskFaults takes a dataset from a live primary whose pool is broken, or whose disk was set back.
type diskFaults struct{ *decider }

func (k *decider) diskFaults() diskFaults { return diskFaults{k} }

// leaveBrokenPrimary begins an election, if that can lead to another primary.
func (k diskFaults) leaveBrokenPrimary() {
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
func (k diskFaults) firstPrimary() string {
	hasData := k.d.Started || k.HasPlainData || len(k.strangers()) > 0
	if hasData || !k.isBroken(k.d.Primary) || !k.machine(k.d.Primary).Fenced {
		return ""
	}
	return k.Cluster.Standby(k.d.Machines())
}

func (k diskFaults) beginElsewhere() {
	from := k.d.Primary
	to := k.firstPrimary()
	k.Event = fmt.Sprintf("begins on %s, because %s has a broken pool", k.machine(to).Name, k.machine(from).Name)
	k.promote(to, "")
	k.d.Started = false
	k.d.Dropped = slices.Concat(k.d.Dropped, k.d.Standbys)
	k.d.Standbys = nil
}
