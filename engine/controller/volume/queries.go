package volume

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Moving says that the data of a unit, or of its group, is on its way to another machine, or is
// about to be.
func (ds *Controller) Moving(name unit.Name) bool {
	if len(ds.byVolume) == 0 {
		return false
	}
	for _, member := range append(ds.Cluster.Group(name), name) {
		for _, d := range ds.of(member) {
			view := &datasetView{Controller: ds, volumes: ds.groups.withGroups(d.rec.Volumes)}
			if d.rec.Successor != "" || d.rec.Copies > 1 && replica.Heir(d.rec, d.reports, view) != "" {
				return true
			}
		}
	}
	return false
}

// HandingOver names the volumes whose last writes are still on a machine that their units have left.
func (ds *Controller) HandingOver(id registry.MachineID) (volumes []string) {
	for _, d := range ds.byName {
		if d.rec.GetPrimary() == string(id) && d.rec.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
			volumes = append(volumes, "volume "+d.rec.Volumes[0])
		}
	}
	return volumes
}

// BeforeReboot says why a volume can't spare a machine yet; empty: all can.
func (ds *Controller) BeforeReboot(id registry.MachineID) string {
	return ds.firstReason(id, replica.BeforeReboot)
}

// AfterReboot says why a volume has not recovered from a machine's reboot yet; empty: all have.
func (ds *Controller) AfterReboot(id registry.MachineID) string {
	return ds.firstReason(id, replica.AfterReboot)
}

func (ds *Controller) firstReason(id registry.MachineID, ask func(replica.State, string) string) string {
	var reasons []string
	for _, d := range ds.byName {
		if len(d.rec.GetVolumes()) == 0 || !slices.Contains(d.rec.Members(), string(id)) {
			continue
		}
		view := &datasetView{Controller: ds, volumes: ds.groups.withGroups(d.rec.Volumes)}
		if why := ask(replica.State{Dataset: d.rec, Reports: d.reports, Wanted: d.wanted, Cluster: view}, string(id)); why != "" {
			reasons = append(reasons, "volume "+d.rec.Volumes[0]+" "+why)
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return slices.Min(reasons)
}

// StandsBy says that a machine has a standby copy of a unit's data.
func (ds *Controller) StandsBy(id registry.MachineID, name unit.Name) bool {
	return slices.ContainsFunc(ds.of(name), func(d *datasetEntry) bool { return slices.Contains(d.rec.Standbys, string(id)) })
}

// HasLostAllCopies says that a unit needs a volume whose copies are all on lost machines.
func (ds *Controller) HasLostAllCopies(name unit.Name) bool {
	remains := func(id string) bool {
		m := ds.Machines.ByID[registry.MachineID(id)]
		return m != nil && m.Known.State != placement.Lost
	}
	for _, d := range ds.of(name) {
		if !slices.ContainsFunc(d.rec.Members(), remains) {
			return true
		}
	}
	return false
}

// Waits says why a unit's data has no primary, or can't leave it yet; empty otherwise.
func (ds *Controller) Waits(name unit.Name) string {
	for _, d := range ds.of(name) {
		if d.kept != "" {
			return d.kept
		}
		primary := ds.Machines.ByID[registry.MachineID(d.rec.Primary)]
		if d.rec.InElection() {
			return "volume " + d.rec.Volumes[0] + " has no primary: " + cmp.Or(d.rec.Waits, "its copies are being compared")
		} else if primary != nil && primary.Known.State == placement.Lost && d.rec.Copies > 1 && len(d.rec.Standbys) > 0 {
			return "volume " + d.rec.Volumes[0] + " has no primary: its copies are being compared"
		}
	}
	return ""
}
