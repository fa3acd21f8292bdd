package replica

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// restores gives a dataset a new primary from its backups, when no member has the data.
type restores struct{ *decider }

func (k *decider) restores() restores { return restores{k} }

// needsRescue says that a restore asks for another primary, and that no member has returned with its data.
func (k restores) needsRescue() bool {
	if k.d.Rescue == nil || k.machine(k.d.Primary).Ready && !k.d.InElection() {
		return false
	}
	return !slices.ContainsFunc(k.d.Members(), k.offersData)
}

func (k restores) offersData(id string) bool { return k.machine(id).Ready && k.Reports[id].HasData() }

// rescue chooses the machine that downloads the backups. It becomes the primary only once it has them
// all, so a restore that fails leaves the dataset to its former primary.
func (k restores) rescue() {
	r := k.d.Rescue
	if k.d.PrimaryGrant().GetOpen() && !k.d.InElection() { // a grantor without a whole copy must close the term, too
		k.begin(registry.DatasetPhase_DATASET_ELECTING)
	}
	k.d.Waits = "it is being restored from its backups"
	if r.Obstacle = k.rescueObstacle(); r.Obstacle != "" {
		return
	}
	if r.Machine == "" {
		r.Machine = k.rescuer()
	}
	switch {
	case r.Machine == "":
		r.Obstacle = "no machine with btrfs-progs can run its units; add one, or see clusterctl explain"
	case !k.machine(r.Machine).Ready:
		r.Obstacle = k.machine(r.Machine).Name + " is lost, or has a broken pool"
	case !slices.Contains(k.d.Members(), r.Machine):
		k.enlist(r.Machine)
	case r.Ready:
		k.takeOver(r.Machine)
	}
}

// rescueObstacle names a machine that may have newer data than the backups; empty: there is none.
func (k restores) rescueObstacle() string {
	for _, id := range k.d.Members() {
		if id != k.d.Rescue.Machine && k.machine(id).Ready && k.current(id) == nil {
			return k.machine(id).Name + " has not reported its copy yet"
		}
	}
	for _, id := range k.strangers() {
		if k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING && k.offersData(id) {
			return k.machine(id).Name + " has a copy that the restored cluster store doesn't know; see clusterctl volume problems"
		}
	}
	if k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING {
		return k.grants().recoveryObstacle()
	}
	return k.grants().grantObstacle()
}

// rescuer prefers a member, such as a primary that has got a new disk.
func (k restores) rescuer() string {
	for _, id := range k.d.Members() {
		if k.machine(id).Ready && k.Cluster.Refuses(id) == "" {
			return id
		}
	}
	return k.Cluster.Standby(slices.DeleteFunc(slices.Concat(k.d.Machines(), k.strangers()), k.keepsOnlySnapshots))
}

// takeOver begins a term without an origin. A former member that returns therefore sets its copy aside.
func (k restores) takeOver(id string) {
	k.Event = fmt.Sprintf("is restored from backups on %s; the data on %s is no longer served", k.machine(id).Name, k.machine(k.d.Primary).Name)
	k.promote(id, "")
	k.d.Started, k.d.Standbys, k.d.Dropped = false, nil, slices.Concat(k.d.Dropped, k.d.Standbys)
	k.d.Retiring = nil
	k.d.Rescue, k.d.Waits, k.d.MoveTo, k.d.Sources = nil, "", "", nil
}
