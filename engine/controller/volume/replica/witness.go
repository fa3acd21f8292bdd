package replica

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// A primary can come back from a reboot with a reverted disk, and only a standby from before the
// reboot can tell. Such a witness is therefore not dropped until the two were compared, and with
// confirm=always no other standby takes its place.

// callWitnesses is due when the primary reports another boot.
func (k confirmations) callWitnesses() {
	if k.d.StretchBoot == "" || len(k.d.Witnesses) > 0 {
		return
	}
	k.d.Witnesses = slices.Clone(k.d.Confirming.Standbys)
	if len(k.d.Witnesses) == 0 && !k.d.ConfirmsAlways { // they have the writes from before the lapse
		isEmpty := func(id string) bool { return !k.Reports[id].GetComplete() }
		k.d.Witnesses = slices.DeleteFunc(slices.Clone(k.d.Standbys), isEmpty)
	}
}

// dismissWitnesses takes the primary's report. Each round begins with a comparison of the copies,
// for which a standby need not be able to write.
func (k confirmations) dismissWitnesses(primary *registry.DatasetReplica) {
	compared := slices.Concat(primary.InSync, primary.Compared)
	if slices.ContainsFunc(k.d.Witnesses, func(id string) bool { return slices.Contains(compared, id) }) {
		k.d.Witnesses = nil
	}
	k.d.Witnesses = slices.DeleteFunc(k.d.Witnesses, func(id string) bool {
		isGivenUp := k.machine(id).Confirmed || k.machine(id).Drained && k.isGone(id)
		return isGivenUp || !slices.Contains(k.d.Standbys, id)
	})
}

// awaitsWitness says that the dataset's machines and its confirming list must stay as they are.
func (k confirmations) awaitsWitness() bool { return k.d.ConfirmsAlways && len(k.d.Witnesses) > 0 }

// declineWithoutWitness lets a move wait only for a comparison that is about to happen.
func (k confirmations) declineWithoutWitness() {
	k.standbys().noteUnready()
	k.d.Successor = ""
	if !slices.ContainsFunc(k.d.Witnesses, func(id string) bool { return !k.isGone(id) }) {
		k.decline(k.machine(k.d.Primary).Name + " was not compared with a standby since its reboot; see clusterctl status")
	}
}
