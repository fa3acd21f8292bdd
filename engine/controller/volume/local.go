package volume

import (
	"maps"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// localVolumes tells placement which data each machine has, which was lost, and which is being moved.
type localVolumes struct {
	*state.State
	groups *groups

	moves  map[string]*registry.Operation // those that have spare copies, by ID
	locked map[string][]string            // by operation, the volumes that it may still change
	// carriers are the units that wait for local data, each with its former machine and its new one.
	carriers map[unit.Name][2]registry.MachineID
}

// applyVolume tells placement what a machine says of a volume of its own, and marks
// the affected units to be decided again.
func (lv *localVolumes) applyVolume(rest string, e registry.Event) {
	id, volume, ok := strings.Cut(rest, "/")
	if !ok || id == "" || volume == "" {
		return
	}
	lv.groups.wakeGroupOf(volume)
	if unit.IsDirectory(volume) {
		lv.groups.wakeGroupOf(unit.StateVolume(volume))
	}
	before := lv.Cluster.VolumeUsers(volume)
	rec := state.ReadEvent[registry.Volume](lv.Records, e)
	switch {
	case e.Deleted, lv.isSpare(id, volume):
		lv.Cluster.DropVolume(registry.MachineID(id), volume)
	case rec == nil: // what can't be read leaves things as they were
		return
	default:
		to := placement.Volume{Name: strings.Clone(volume), Bytes: rec.SizeBytes, Used: rec.UsedUnixMs,
			Empty: rec.Empty, OnNetwork: rec.OnNetwork, Missing: rec.Missing}
		for _, u := range rec.Units {
			if !registry.IsSetAside(lv.Records, volume, unit.Name(u)) {
				to.Users = append(to.Users, unit.Name(u))
			}
		}
		lv.Cluster.SetVolume(registry.MachineID(strings.Clone(id)), to)
	}
	if !lv.Listed {
		return // all units are looked at after the first list
	}
	lv.markCarriers(registry.MachineID(id))
	for _, name := range append(before, lv.Cluster.VolumeUsers(volume)...) {
		if _, known := lv.Cluster.Standing(name); known {
			lv.Queue.Dirty[name] = true
		}
	}
}

// AwaitsPredecessor says that a unit is not to be started yet, because the unit whose data it
// inherits has not stopped.
func (ds *Controller) AwaitsPredecessor(u *state.Unit, d placement.Decision) bool {
	if len(d.On) != 1 || u.Record.Target != registry.Target_LAUNCHED {
		return false
	}
	return ds.Cluster.AwaitsPredecessor(u.Name, d.On[0]) || ds.writesElsewhere(u, d.On[0])
}

// writesElsewhere says that a unit which its group fences may still run on the machine that it leaves.
// A primary with a broken pool is replaced before its units have stopped.
func (ds *Controller) writesElsewhere(u *state.Unit, to registry.MachineID) bool {
	for id := range u.Assigned.All() {
		if id != to && !u.Assigned.At(to).Live() && ds.Machines.MayRun(id, u.Name, unit.FencingLease) {
			var a registry.Assignment
			ds.Inherit(u.Name, to, &a)
			return a.Fenced
		}
	}
	return false
}

// RequireUnmadeVolumes lets a unit leave a machine only if that has not made its volumes meanwhile.
// The machine in turn reports a new volume only while it has the assignment, and before the unit
// starts. So either the unit never wrote there, or placement knows of the data.
func (ds *Controller) RequireUnmadeVolumes(u *state.Unit, id registry.MachineID, c *state.Change) {
	for _, name := range ds.Cluster.UnmadeVolumes(u.Name, id) {
		key := registry.VolumeKey(id, name)
		if _, there := ds.Records.Get(key); !there { // one that is there can't be read
			c.Require(key, 0)
		}
	}
}

// applyLoss tells placement what was lost with a removed machine. It is rare, so all units that wait
// are decided again.
func (lv *localVolumes) applyLoss(id string, e registry.Event) {
	loss := state.ReadEvent[registry.Loss](lv.Records, e)
	if loss == nil && !e.Deleted {
		return // what can't be read leaves things as they were
	}
	lv.Cluster.SetLoss(registry.MachineID(strings.Clone(id)), loss)
	lv.markCarriers(registry.MachineID(id))
	maps.Copy(lv.Queue.Dirty, lv.Queue.Unplaced)
}

// carryTo returns the local data that a unit has to wait for on a machine. It is named only when the
// unit arrives: later, the machine's own directories have what the unit has written since.
func (lv *localVolumes) carryTo(name unit.Name, id registry.MachineID, want *registry.Assignment) *registry.Carry {
	if want.Global {
		return nil
	}
	var order *registry.Carry
	if has := lv.Records.Unit(name).Assigned.At(id); has.Live() {
		order = lv.Cluster.RestOfCarry(name, id, has.Carry)
	} else {
		order = lv.Cluster.Carry(name, id)
	}
	if order != nil {
		lv.carriers[name] = [2]registry.MachineID{registry.MachineID(order.Machine), id}
	}
	return order
}

// markCarriers has the units decided again whose data is on its way from or to a machine.
func (lv *localVolumes) markCarriers(id registry.MachineID) {
	for name, ends := range lv.carriers {
		if ends[0] == id || ends[1] == id {
			lv.Queue.Mark(name)
			delete(lv.carriers, name) // its next decision enters it again
		}
	}
}
