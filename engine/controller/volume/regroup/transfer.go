package regroup

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// pair says whether two records can be written together in this step. Pairs keep transactions small.
func pair(a, b *Dataset) bool {
	if a.With == nil && b.With == nil {
		a.With, b.With = b, a
	}
	return a.With == b
}

// commitStaged moves the volumes that the primary has staged into the record.
func (p *planner) commitStaged(d *Dataset) {
	var joined []string
	for _, volume := range d.current(d.Primary).GetStaged() {
		from := p.byVolume[volume]
		if !slices.Contains(d.Joining, volume) || from == d || !p.canGive(volume, from, d) {
			continue
		}
		if p.transfer(volume, from, d) {
			joined = append(joined, volume)
		}
	}
	switch {
	case len(joined) == 0:
	case len(joined) == len(d.Volumes):
		d.Event = "is now replicated apart from other volumes"
	default:
		d.Event = strings.Join(joined, ", ") + " joined"
	}
}

// transfer moves a volume from one record to another, if both can be written in this step. from is
// nil for a volume without a record.
func (p *planner) transfer(volume string, from, to *Dataset) bool {
	if from != nil {
		if !pair(to, from) {
			return false
		}
		if to.Sources == nil {
			to.Sources = map[string]string{}
		}
		to.Sources[volume] = from.Name
		from.Volumes = without(from.Volumes, volume)
		if last := from.LastBackups[volume]; last != 0 {
			to.LastBackups = maps.Collect(maps.All(to.LastBackups)) // it may be nil
			to.LastBackups[volume] = last
		}
		if secret := from.BackupSecrets[volume]; secret != "" {
			to.BackupSecrets = maps.Collect(maps.All(to.BackupSecrets))
			to.BackupSecrets[volume] = secret
		}
		if len(from.Volumes) == 0 { // its other machines get this order, to hand their snapshots over
			to.Dropped = append(to.Dropped, without(from.Machines(), to.Machines()...)...)
			to.Units = union(to.Units, from.Units...)
		}
	}
	p.add(to, volume)
	return true
}

// undoSplit gives volumes back if their primary is lost before any standby has the new dataset, and
// an operator has accepted the loss. The copies of their source still have them.
func (p *planner) undoSplit(d *Dataset) {
	if !d.AcceptLoss || len(d.Sources) == 0 || d.Phase != registry.DatasetPhase_DATASET_ELECTING {
		return
	}
	mayHaveData := func(id string) bool {
		return p.Cluster.Machine(id).Ready && (d.current(id) == nil || d.Reports[id].HasData())
	}
	volume := slices.Min(slices.Collect(maps.Keys(d.Sources)))
	from := p.byName[d.Sources[volume]]
	if from == nil || len(from.GetVolumes()) == 0 || slices.ContainsFunc(d.Members(), mayHaveData) || !pair(d, from) {
		return
	}
	for volume, source := range d.Sources {
		if source == from.Name {
			p.add(from, volume)
			d.Volumes = without(d.Volumes, volume)
			delete(d.Sources, volume)
		}
	}
	from.Event = "the writes to " + volume + " since it left these volumes are lost"
	if len(d.Volumes) == 0 { // not removed: the primary may return with later writes
		d.Dataset = nil
	}
}

// releaseSources lets a volume's former dataset erase it, once all copies of the new one have it.
func (p *planner) releaseSources(d *Dataset) {
	for _, volume := range slices.Sorted(maps.Keys(d.Sources)) {
		from := p.byName[d.Sources[volume]]
		switch {
		case from == nil || from.Dataset == nil:
			delete(d.Sources, volume)
		case (d.Removed || p.hasArrived(d, volume)) && pair(d, from):
			delete(d.Sources, volume)
			from.Erased = union(from.Erased, volume)
		}
	}
}

func (p *planner) hasArrived(d *Dataset, volume string) bool {
	if !p.settled(d) || d.Copies > 1 && len(d.Standbys) == 0 {
		return false
	}
	for _, id := range d.Machines() {
		r := d.current(id)
		lacks := slices.Contains(d.Members(), id) && slices.Contains(r.GetMissing(), volume)
		if lacks || !slices.Contains(r.GetInherited(), volume) {
			return false
		}
	}
	return true
}

// forgetErased frees the name of a volume once a failover would not bring its directory back.
func (p *planner) forgetErased(d *Dataset) {
	d.Erased = slices.DeleteFunc(d.Erased, func(volume string) bool {
		return !slices.ContainsFunc(d.Members(), func(id string) bool {
			follows := p.Cluster.Machine(id).Ready && slices.Contains(d.Reports[d.Primary].GetInSync(), id)
			return (id == d.Primary || follows) && !slices.Contains(d.current(id).GetMissing(), volume)
		})
	})
}

// retire ends a dataset that has no volumes, and gets none. Its copies stay as they are while another
// dataset may need them.
func (p *planner) retire(d *Dataset) {
	if len(d.Volumes)+len(d.Joining) > 0 {
		return
	}
	d.ConfirmsFor = nil // or answers would wait for a dataset that has no primary
	d.ConfirmsAlways = false
	d.ConfirmsImplied = false
	d.GoesAlone = false
	d.Phase, d.Units, d.Erased = registry.DatasetPhase_DATASET_ELECTING, nil, nil
	d.Removed = d.Removed || !slices.ContainsFunc(p.Datasets, func(other *Dataset) bool {
		return slices.Contains(slices.Collect(maps.Values(other.GetSources())), d.Name)
	})
}
