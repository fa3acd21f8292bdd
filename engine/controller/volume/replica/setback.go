package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
)

// setBack is what the primary has reported of writes that it no longer has; nil: nothing.
func (k *decider) setBack() *registry.SetBack { return k.current(k.d.Primary).GetSetBack() }

// yield takes the dataset from a primary that was set back. If that has served for longer than
// MaxLoss= since, its new writes can't be given up, and the standby keeps its own ones aside.
// Only a person sets confirmed writes aside.
func (k *decider) yield() {
	back := k.setBack()
	primary := k.machine(k.d.Primary).Name
	standby := k.machine(back.Standby).Name
	hasServedLong := back.ServedMs > k.d.MaxLossMs && !k.ignoresMaxLoss()
	mayHaveConfirmed := back.ServedMs > 0 && !slices.Contains(k.d.Confirming.GetStandbys(), back.Standby)
	needsPerson := k.d.Confirming != nil && (hasServedLong || mayHaveConfirmed)
	switch {
	case k.State.Dataset.AcceptLoss:
		k.giveWay(back)
		k.carryPromotion()
		k.d.Waits = "the copy on " + standby + " is taking over"
	case needsPerson && k.d.MoveTo == k.d.Primary:
		k.keepBranch("an operator has chosen its data, although the other copy may have confirmed writes")
	case needsPerson:
		k.decline("its copies have parted; see clusterctl status")
		k.d.Waits = fmt.Sprintf("the disk of %[1]s was set back, and it has served since; both copies may have confirmed "+
			"writes, and the one that you don't choose is kept aside; to go on with %[1]s: clusterctl volume move %[3]s %[1]s; "+
			"to go on with %[2]s: clusterctl volume promote %[3]s", primary, standby, k.d.Volumes[0])
	case hasServedLong:
		k.keepBranch(fmt.Sprintf("it has served for longer than MaxLoss=%v since", k.maxLoss()))
	default:
		k.giveWay(back)
	}
}

// keepBranch begins a term in which the primary need not have the writes that it has lost.
func (k *decider) keepBranch(why string) {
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

func (k *decider) giveWay(back *registry.SetBack) {
	switch {
	case back.InUse && slices.Contains(k.d.Standbys, back.Standby): // an election would not stop its units
		k.d.Phase, k.d.Successor = registry.DatasetPhase_DATASET_HANDING_OVER, back.Standby
	default:
		k.begin(registry.DatasetPhase_DATASET_ELECTING)
	}
}

// lineOf is the descent of a copy in an election; empty if that is not known.
func lineOf(r *registry.DatasetReplica) lineage.Line {
	if r.GetLive() != nil && r.Line == "" {
		return nil
	}
	served := registry.SnapshotID{Epoch: r.GetLive().GetEpoch(), Count: r.GetLive().GetCount()}
	return lineage.Parse(r.GetLine()).At(registry.ParseSnapshotID(r.GetNewest())).At(served)
}

// compareCopies is positive if a has the newer data. A descendant is newer than its ancestor. Of two
// branches, the one that an operator chose or a primary lost with its disk is newer, or else the one
// that was served last.
func (k *decider) compareCopies(a, b *registry.DatasetReplica) int {
	ofA, ofB := lineOf(a), lineOf(b)
	forA, forB := ofA.Contains(ofB), ofB.Contains(ofA)
	if !forA && !forB {
		preferred := cmp.Or(k.d.Successor, k.Reports[k.d.Primary].GetSetBack().GetStandby())
		lost := lineOf(k.current(preferred))
		forA, forB = ofA.Contains(lost), ofB.Contains(lost)
		if forA == forB {
			forA = ofA.ServedAfter(ofB)
			forB = ofB.ServedAfter(ofA)
		}
	}
	switch {
	case len(ofA) == 0 || len(ofB) == 0 || forA == forB:
		return position(a).Compare(position(b))
	case forA:
		return 1
	}
	return -1
}

// tellLine lets the machines that are to delete their copies see whether the primary has all of them.
func (k *decider) tellLine() {
	k.d.Line = ""
	if len(k.d.Dropped) > 0 {
		k.d.Line = k.Reports[k.d.Primary].GetLine()
	}
}
