package restoreplan

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
	"github.com/clusterd/clusterd/unit"
)

// LostOn names the former primary of a volume of which no machine that answers has a copy; empty: one has.
func LostOn(p *status.Snapshot, volume string) string {
	d := status.Datasets(p.View)[volume]
	if !volumestatus.ReplicationOf(p).LacksCopies(d) {
		return ""
	}
	primary := registry.MachineID(d.Primary)
	if _, registered := p.View.Get(registry.MachineKey(primary)); !registered {
		return "a removed machine"
	}
	return p.Called(primary)
}

// Draft fills in the operation that restores some backups, with a part for each dataset.
func Draft(p *status.Snapshot, o *registry.Operation, backups []volumecalls.Backup, stop bool) error {
	o.Kind = operation.RestoreBackup
	datasets := status.Datasets(p.View)
	for _, b := range slices.SortedFunc(slices.Values(backups), func(a, b volumecalls.Backup) int { return strings.Compare(a.Volume, b.Volume) }) {
		v, err := volumestatus.VolumesOf(p).FindVolume(b.Volume, "", "")
		if err == nil {
			err = checkTarget(p, v, datasets[b.Volume], b)
		}
		if err != nil {
			return err
		}
		if datasets[b.Of].GetBackup() == nil || slices.Contains(o.Volumes(), b.Volume) {
			return api.BadRequest("volume %s needs exactly one backup, of a volume with Backup=", b.Volume)
		}
		record := &registry.PartBackup{Secret: datasets[b.Of].Backup.For(b.Of).Secret}
		operation.SetBackup(record, b)
		part := partFor(o, v, datasets)
		part.Volumes, part.Backups, part.Lost = append(part.Volumes, v.Name), append(part.Backups, record), b.LostOn != ""
		if err := addUnits(p, o, part, v, stop); err != nil {
			return err
		}
		if part.Plain {
			o.Notes = append(o.Notes, "volume "+v.Name+" is put into the pool of "+v.Called()+", for its snapshot; its units stop before the download")
		}
	}
	for _, part := range o.Parts {
		d := datasets[part.Volumes[0]]
		for _, name := range d.GetVolumes() {
			isNeeded := d.LastBackups[name] != 0 && !slices.Contains(d.Unused, name)
			if part.Lost && isNeeded && !slices.Contains(part.Volumes, name) {
				return api.Conflict("volume %s was lost together with %s; restore them all: clusterctl restore %s", name, part.Volumes[0], strings.Join(d.Units, " "))
			}
		}
	}
	return nil
}

// partFor returns the part of a volume's dataset, or that of its machine's plain volumes.
func partFor(o *registry.Operation, v api.Volume, datasets map[string]status.Dataset) *registry.OperationPart {
	d := datasets[v.Name]
	for _, part := range o.Parts {
		if part.Machine == string(v.Machine) && datasets[part.Volumes[0]].Name == d.Name {
			return part
		}
	}
	part := &registry.OperationPart{Machine: string(v.Machine), Term: d.GetTerm().GetCount(), Plain: d.Dataset == nil}
	o.Parts = append(o.Parts, part)
	return part
}

func checkTarget(p *status.Snapshot, v api.Volume, d status.Dataset, b volumecalls.Backup) error {
	if err := operation.CheckVolumeFree(p, v.Name, ""); err != nil {
		return err
	}
	switch lost := volumestatus.ReplicationOf(p).LacksCopies(d); {
	case d.Dataset == nil && p.Machine(v.Machine).Record.GetFacts()[registry.FactPool] != registry.PoolBtrfs:
		return api.Conflict("volume %s is on %s, which can't keep its present state as a snapshot; install btrfs-progs and restic there", v.Name, v.Called())
	case d.Dataset == nil:
		return volumestatus.VolumesOf(p).Reachable(v)
	case d.Removed:
		return api.Conflict("volume %s is being removed", v.Name)
	case lost != (b.LostOn != ""):
		return api.Conflict("the primary of volume %s has left or returned since the plan; repeat the command", v.Name)
	case lost:
		return checkDead(p, d, v.Name)
	case d.InElection() || volumestatus.VolumesOf(p).Reachable(v) != nil:
		return api.Conflict("volume %s has no primary, but a machine has a copy that may be newer than the backup; let that take over first: clusterctl volume problems", v.Name)
	}
	return nil
}

// checkDead refuses to give up a machine that may only be rebooting.
func checkDead(p *status.Snapshot, d status.Dataset, volume string) error {
	for _, member := range d.Members() {
		id := registry.MachineID(member)
		_, registered := p.View.Get(registry.MachineKey(id))
		if m := p.Machine(id); registered && !m.Reachable() && m.State != api.StateDead {
			return api.Conflict("volume %s is on %s, which is %s, and may return; wait until it counts as dead, or confirm that it is off: clusterctl machine confirm-dead %[2]s", volume, p.Called(id), m.State)
		}
	}
	return nil
}

// addUnits notes who has a volume. [operation.Begin] adds the waiting units to those that it stops.
func addUnits(p *status.Snapshot, o *registry.Operation, part *registry.OperationPart, v api.Volume, stop bool) error {
	d := status.Datasets(p.View)[v.Name]
	if _, held := p.ReplicaReport(d, d.GetPrimary()).GetHolds().GetHeld()[v.Name]; part.Lost || held {
		for _, name := range d.Users {
			if part.Lost || slices.Contains(volumestatus.VolumesOf(p).NamedBy(unit.Name(name)), v.Name) {
				part.Waiting, o.Users = operation.AddUnits(part.Waiting, unit.Name(name)), operation.AddUnits(o.Users, unit.Name(name))
			}
		}
		return nil
	}
	units, err := volumemove.PlanUnits(p, []api.Volume{v}, v.Machine, stop)
	if err == nil {
		o.Stop, o.Users = operation.AddUnits(o.Stop, units.Plan.Stop...), operation.AddUnits(o.Users, units.Users()...)
	}
	return err
}
