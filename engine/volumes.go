package engine

import (
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// applyVolume tells placement what a machine says of a volume of its own, and marks
// the affected units to be decided again.
func (x *index) applyVolume(rest string, e registry.Event) {
	id, volume, ok := strings.Cut(rest, "/")
	if !ok || id == "" || volume == "" {
		return
	}
	before := x.cluster.VolumeUsers(volume)
	rec := readEvent[registry.Volume](x.records, e)
	switch {
	case e.Deleted:
		x.cluster.DropVolume(registry.MachineID(id), volume)
	case rec == nil: // what can't be read leaves things as they were
		return
	default:
		to := placement.Volume{Name: strings.Clone(volume), Bytes: rec.SizeBytes, Used: rec.UsedUnixMs}
		for _, u := range rec.Units {
			to.Users = append(to.Users, unit.Name(u))
		}
		x.cluster.SetVolume(registry.MachineID(strings.Clone(id)), to)
	}
	if !x.listed {
		return // all units are looked at after the first list
	}
	for _, name := range append(before, x.cluster.VolumeUsers(volume)...) {
		if _, known := x.cluster.Standing(name); known {
			x.queue.dirty[name] = true
		}
	}
}

// awaitsPredecessor says that a unit is not to be started yet, because the unit whose data it
// inherits has not stopped.
func (x *index) awaitsPredecessor(u *unitEntry, d placement.Decision) bool {
	return len(d.On) == 1 && u.rec.Target == registry.Target_LAUNCHED && x.cluster.AwaitsPredecessor(u.name, d.On[0])
}

// guardUnmadeVolumes lets a unit leave a machine only if that has not made its volumes meanwhile.
// The machine in turn reports a new volume only while it has the assignment, and before the unit
// starts. So either the unit never wrote there, or placement knows of the data.
func (x *index) guardUnmadeVolumes(u *unitEntry, id registry.MachineID, c *change) {
	for _, name := range x.cluster.UnmadeVolumes(u.name, id) {
		key := registry.VolumeKey(id, name)
		if _, there := x.records.Get(key); !there { // one that is there can't be read
			c.guard(key, 0)
		}
	}
}
