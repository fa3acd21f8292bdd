package volume

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// applyOperation follows the moves of plain volumes. Placement is not told of their spare copies, so
// all volumes of a move change their machine at once, and a copy that a lost machine keeps never counts.
func (ds *Controller) applyOperation(id string, e registry.Event) {
	before, o := ds.moves[id], state.ReadEvent[registry.Operation](ds.Records, e)
	if o == nil && !e.Deleted {
		return // what can't be read leaves things as they were
	}
	ds.noteLocks(id, o)
	if delete(ds.moves, id); len(o.GetSpares()) > 0 && o.Epoch >= ds.Identity.Epoch {
		ds.moves[strings.Clone(id)] = o
	}
	ds.admitBack(before, false)
	ds.admitBack(ds.moves[id], true)
	for _, s := range slices.Concat(before.GetSpares(), o.GetSpares()) {
		key := registry.VolumeKey(registry.MachineID(s.Machine), s.Volume)
		if rec, reported := ds.Records.Get(key); reported {
			ds.applyVolume(strings.TrimPrefix(key, registry.VolumesPrefix), registry.Event{Record: rec})
		}
	}
}

// noteLocks follows the volumes that must stay in their datasets for an operation.
func (ds *Controller) noteLocks(id string, o *registry.Operation) {
	before := ds.locked[id]
	if delete(ds.locked, id); o != nil && (o.Exclusive() || o.Releasing()) {
		ds.locked[strings.Clone(id)] = o.Volumes()
	}
	for _, volume := range slices.Concat(before, ds.locked[id]) {
		ds.wakeGroupOf(volume)
	}
}

// admitBack lets the units of a failed move return to their source, which may be drained.
func (ds *Controller) admitBack(o *registry.Operation, admit bool) {
	if o.GetFailure() == "" || o.Ended() {
		return
	}
	for _, part := range o.Parts {
		for _, volume := range part.Volumes {
			ds.Cluster.AdmitBack(volume, registry.MachineID(part.Machine), admit)
			ds.markUsers(volume)
		}
	}
}

func (ds *Controller) markUsers(volume string) {
	for _, name := range ds.Cluster.VolumeUsers(volume) {
		if _, known := ds.Cluster.Standing(name); known {
			ds.Queue.Mark(append(ds.Cluster.Group(name), name)...)
		}
	}
}

func (ds *Controller) isSpare(machine, volume string) bool {
	for _, o := range ds.moves {
		if slices.ContainsFunc(o.Spares, func(s *registry.SpareReplica) bool { return s.Machine == machine && s.Volume == volume }) {
			return true
		}
	}
	return false
}
