package replica

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// yield takes the dataset from a primary that was set back. If that has served for longer than
// MaxLoss= since, its new writes can't be given up, and the standby keeps its own ones aside.
// Only a person sets confirmed writes aside.
func (k diskFaults) yield() {
	back := k.setBack()
	primary := k.machine(k.d.Primary).Name
	standby := k.machine(back.Standby).Name
	hasServedLong := back.ServedMs > k.d.MaxLossMs && !k.confirmations().ignoresMaxLoss()
	mayHaveConfirmed := back.ServedMs > 0 && !slices.Contains(k.d.Confirming.GetStandbys(), back.Standby)
	needsPerson := k.d.Confirming != nil && (hasServedLong || mayHaveConfirmed)
	switch {
	case k.State.Dataset.AcceptLoss:
		k.giveWay(back)
		k.election().carryPromotion()
		k.d.Waits = "the copy on " + standby + " is taking over"
	case needsPerson && k.d.MoveTo == k.d.Primary:
		k.keepBranch("an operator has chosen its data, although the other copy may have confirmed writes")
	case needsPerson:
		k.decline("its copies have parted; see clusterctl status")
		k.d.Waits = fmt.Sprintf("the disk of %[1]s was set back, and it has served since; both copies may have confirmed "+
			"writes, and the one that you don't choose is kept aside; to go on with %[1]s: clusterctl volume move %[3]s %[1]s; "+
			"to go on with %[2]s: clusterctl volume promote %[3]s", primary, standby, k.d.Volumes[0])
	case hasServedLong:
		k.keepBranch(fmt.Sprintf("it has served for longer than MaxLoss=%v since", k.lossLimit().maxLoss()))
	default:
		k.giveWay(back)
	}
}

// keepBranch begins a term in which the primary need not have the writes that it has lost.
func (k diskFaults) keepBranch(why string) {
	standby := k.setBack().Standby
	k.Event = fmt.Sprintf("stays on %s, whose disk was set back: %s; the writes that it lacks are kept on %s",
		k.machine(k.d.Primary).Name, why, k.machine(standby).Name)
	if c := k.d.Confirming; c != nil {
		c.Standbys = without(c.Standbys, standby)
	}
	k.begin(registry.DatasetPhase_DATASET_SERVING)
	k.d.HeldSince = nil
	k.d.Witnesses = nil
}

func (k diskFaults) giveWay(back *registry.SetBack) {
	switch {
	case back.InUse && slices.Contains(k.d.Standbys, back.Standby): // an election would not stop its units
		k.d.Phase = registry.DatasetPhase_DATASET_HANDING_OVER
		k.d.Successor = back.Standby
	default:
		k.begin(registry.DatasetPhase_DATASET_ELECTING)
	}
}
