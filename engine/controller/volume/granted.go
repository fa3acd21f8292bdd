package volume

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// grantedUnits returns the dataset's units on a lost primary, if all of them have the short deadline.
// A unit that was started without a grant keeps the long one until its next start.
func (ds *Controller) grantedUnits(rec *registry.Dataset) (names []string) {
	id := registry.MachineID(rec.Primary)
	if m := ds.Machines.ByID[id]; m == nil || m.Known.State != placement.Lost || !m.Registered() {
		return nil // the lease of a removed machine has not run out
	}
	for _, name := range rec.Users {
		u := ds.Records.Unit(unit.Name(name))
		if _, assigned := u.Assigned.Get(id); !assigned || unit.MakesVolume(u.Name) {
			continue
		}
		if !u.Observed.At(id).GetGranted() {
			return nil
		}
		names = append(names, name)
	}
	return names
}

// isPartlyStopped says that a lost primary ran one of the dataset's units under the machine's own lease.
func (ds *Controller) isPartlyStopped(rec *registry.Dataset) bool {
	id := registry.MachineID(rec.Primary)
	if m := ds.Machines.ByID[id]; m == nil || m.Known.State != placement.Lost {
		return false
	}
	return slices.ContainsFunc(rec.Users, func(name string) bool {
		o := ds.Records.Unit(unit.Name(name)).Observed.At(id)
		isFenced := o.GetFenced() || ds.Cluster.Unit(unit.Name(name)).Options.Fencing == unit.FencingLease
		return o.GetSub() == "running" && isFenced && !o.GetGranted()
	})
}

// describeLost tells placement of the units whose end does not follow from their machine's lease.
func (ds *Controller) describeLost(m *state.Machine, to *placement.Machine) {
	if to.State != placement.Lost || ds.copies[m.ID] == 0 {
		return
	}
	for _, d := range ds.byName {
		if d.rec.GetPrimary() == string(m.ID) && d.rec.PrimaryGrant().GetOpen() {
			to.RunsOn = appendUnits(to.RunsOn, d.rec.Users)
		}
		if d.rec.GetDeposed() == string(m.ID) {
			to.Ended = appendUnits(to.Ended, d.rec.DeposedUnits)
		}
	}
	slices.Sort(to.RunsOn)
	slices.Sort(to.Ended)
}

// describeDismissed tells placement of the units that a former primary has killed. It may be unable to
// report them as gone.
func (ds *Controller) describeDismissed(m *state.Machine, to *placement.Machine) {
	if ds.copies[m.ID] == 0 {
		return
	}
	for _, d := range ds.byName {
		to.Ended = appendUnits(to.Ended, d.rec.KilledOn(string(m.ID)))
	}
	slices.Sort(to.Ended)
}

// markDismissed has a record's dismissed machines described again.
func (ds *Controller) markDismissed(rec *registry.Dataset) {
	for id := range rec.GetDismissals() {
		if m := ds.Machines.ByID[registry.MachineID(id)]; m != nil {
			ds.Machines.Unsettled[m.ID] = true
		}
	}
}

func appendUnits(to []unit.Name, names []string) []unit.Name {
	for _, name := range names {
		to = append(to, unit.Name(name))
	}
	return to
}

// RunsOnGrant says that the standbys keep a unit's group running on a machine without a lease.
func (ds *Controller) RunsOnGrant(name unit.Name) bool {
	return slices.ContainsFunc(ds.of(name), func(d *datasetEntry) bool { return d.rec.RunsOnGrant() })
}
