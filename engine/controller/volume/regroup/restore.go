package regroup

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit/run"
)

const joinedSinceBackup = " had joined after the backup of the cluster store"

// afterRestore drops the orders to delete data: their names may mean other data by now. A volume that
// was split off since the backup is given up, so that enrol finds its copies.
func (p *planner) afterRestore(d *Dataset) {
	if p.restored(d) {
		d.Erased = nil
		d.Sources = nil
		if len(d.Volumes) == 0 {
			d.Dataset = nil
		}
		return
	}
	if d.Phase != registry.DatasetPhase_DATASET_RECOVERING {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(d.Reports)) {
		r := d.Reports[id]
		// A primary that was replaced before the backup also lacks the volumes that joined after its time.
		isRecentPrimary := r.Live != nil && (id == d.Primary || d.heldSinceBackup(id))
		for _, volume := range r.Missing {
			left := isRecentPrimary && p.byVolume[volume] == d && p.unrecorded(volume) != nil
			if left && len(d.Volumes) > 1 {
				d.Volumes = without(d.Volumes, volume)
				delete(p.byVolume, volume)
			}
		}
	}
}

// listUnlisted gives a restored record the volumes that have joined its dataset since the backup.
// Otherwise their units would begin with empty ones after a failover. The primary's report from the
// election is enough, since the primary may be lost before its next one.
func (p *planner) listUnlisted(d *Dataset) {
	if !p.serving(d) {
		return
	}
	for _, volume := range without(d.Reports[d.Primary].GetUnlisted(), d.Erased...) {
		from := p.byVolume[volume]
		on, _ := p.Cluster.Volume(volume)
		switch {
		case !run.IsName(volume): // other machines make a path of it
		case from != nil && !from.vanished():
		case from == nil && len(without(on, d.Machines()...)) > 0: // a volume in another place is not a machine's to claim
		case p.unrecorded(volume) != nil, p.isLocked(volume, from):
		case p.transfer(volume, from, d):
			d.Event = volume + joinedSinceBackup
		}
	}
}

// repeatMerge takes a volume from a restored record whose dataset it has left since the backup. That
// dataset may still have an older copy, which must not be served.
func (p *planner) repeatMerge(d *Dataset) {
	if p.restored(d) || d.Removed || len(d.Volumes) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(d.Reports)) {
		r := d.Reports[id]
		has := r.Unlisted
		if r.Term.GetEpoch() < p.Epoch { // later, its volumes only repeat the restored order
			has = union(has, without(r.Volumes, r.Missing...)...)
		}
		for _, volume := range without(has, d.Volumes...) {
			from := p.byVolume[volume]
			if from == nil || from == d || from.Phase != registry.DatasetPhase_DATASET_RECOVERING {
				continue
			}
			// The view of a machine that has missed a change would undo it.
			heldBoth := r.Live != nil && from.heldSinceBackup(id) && from.Sources[volume] == ""
			isKnown := slices.Contains(d.Members(), id) || slices.Contains(from.Members(), id)
			if heldBoth && isKnown && p.transfer(volume, from, d) {
				d.Event = volume + joinedSinceBackup
			}
		}
	}
}

// heldSinceBackup says that a machine was the primary in the term before the recovery, or in a later one.
func (d *Dataset) heldSinceBackup(id string) bool {
	live := d.Reports[id].GetLive()
	return live != nil && live.Count+1 >= d.Term.GetCount()
}

// mayBeRecovered says that volumes without a record may be in the copies of a restored one.
func (p *planner) mayBeRecovered(g *group.Group, volumes []string) bool {
	hasOne := func(r *registry.DatasetReplica) bool {
		return len(without(volumes, slices.Concat(r.Volumes, r.Unlisted)...)) < len(volumes)
	}
	return slices.ContainsFunc(p.Datasets, func(d *Dataset) bool {
		recovers := d.Dataset != nil && (p.restored(d) || d.Phase == registry.DatasetPhase_DATASET_RECOVERING)
		return recovers && (slices.Contains(p.datasetsOf(g), d) || slices.ContainsFunc(d.withData(), hasOne))
	})
}
