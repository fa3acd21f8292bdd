package volume

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// applyOperation follows the moves of plain volumes. Placement is not told of their spare copies, so
// all volumes of a move change their machine at once, and a copy that a lost machine keeps never counts.
func (lv *localVolumes) applyOperation(id string, e registry.Event) {
	before := lv.moves[id]
	o := state.ReadEvent[registry.Operation](lv.Records, e)
	if o == nil && !e.Deleted {
		return // what can't be read leaves things as they were
	}
	lv.noteLocks(id, o)
	if delete(lv.moves, id); len(o.GetSpares()) > 0 && o.Epoch >= lv.Identity.Epoch {
		lv.moves[strings.Clone(id)] = o
	}
	lv.admitBack(before, false)
	lv.admitBack(lv.moves[id], true)
	for _, s := range slices.Concat(before.GetSpares(), o.GetSpares()) {
		key := registry.VolumeKey(registry.MachineID(s.Machine), s.Volume)
		if rec, reported := lv.Records.Get(key); reported {
			lv.applyVolume(strings.TrimPrefix(key, registry.VolumesPrefix), registry.Event{Record: rec})
		}
	}
}

// noteLocks follows the volumes that must stay in their datasets for an operation.
func (lv *localVolumes) noteLocks(id string, o *registry.Operation) {
	before := lv.locked[id]
	if delete(lv.locked, id); o != nil && (o.Exclusive() || o.Releasing()) {
		lv.locked[strings.Clone(id)] = o.Volumes()
	}
	for _, volume := range slices.Concat(before, lv.locked[id]) {
		lv.groups.wakeGroupOf(volume)
	}
}

// admitBack lets the units of a failed move return to their source, which may be drained.
func (lv *localVolumes) admitBack(o *registry.Operation, admit bool) {
	if o.GetFailure() == "" || o.Ended() {
		return
	}
	for _, part := range o.Parts {
		for _, volume := range part.Volumes {
			lv.Cluster.AdmitBack(volume, registry.MachineID(part.Machine), admit)
			markUsers(lv.State, volume)
		}
	}
}

// markUsers has the units that use a volume decided again, with their groups.
func markUsers(s *state.State, volume string) {
	for _, name := range s.Cluster.VolumeUsers(volume) {
		if _, known := s.Cluster.Standing(name); known {
			s.Queue.Mark(append(s.Cluster.Group(name), name)...)
		}
	}
}

func (lv *localVolumes) isSpare(machine, volume string) bool {
	matches := func(s *registry.SpareReplica) bool { return s.Machine == machine && s.Volume == volume }
	for _, o := range lv.moves {
		if slices.ContainsFunc(o.Spares, matches) {
			return true
		}
	}
	return false
}
