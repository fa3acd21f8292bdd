package depends

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Volumes is what the controller asks about replicated volumes.
type Volumes interface {
	// HasLostAllCopies says that a unit needs a volume whose copies are all on lost machines.
	HasLostAllCopies(unit.Name) bool
}

// cannotCome says that a dependency is stranded, or that it fails while one of its own dependencies
// is. seen has the units that were looked at already.
func (ds *Controller) cannotCome(u *state.Unit, seen map[unit.Name]bool) bool {
	if seen[u.Name] || u.Record.GetTarget() != registry.Target_LAUNCHED || u.Finished() {
		return false
	}
	seen[u.Name] = true
	if ds.isStranded(u) {
		return true
	}
	fails := func(_ *registry.Assignment, o *registry.Observed) bool {
		return o.Health == "unhealthy" || o.Health != "healthy" && o.Restarts > 0
	}
	isCause := func(name unit.Name) bool { return ds.cannotCome(ds.Records.Unit(name), seen) }
	return ds.Machines.HoldsAnywhere(u, fails) && slices.ContainsFunc(ds.Files.ServiceOf(u).After, isCause)
}

// isStranded says that a unit's machine is lost, and that no other machine will take the unit.
func (ds *Controller) isStranded(u *state.Unit) bool {
	if u.Pending == nil {
		return false
	}
	homes := ds.homesOf(u)
	if len(homes) == 0 {
		return false
	}
	for _, id := range homes {
		if !ds.isLost(id) {
			return false
		}
		// A shutdown is mostly a reboot. A service that does not restart would fail for good without the wait.
		if away := ds.Machines.ByID[id].Away; away.GetShutdown() && away.ConfirmedBy == "" {
			return false
		}
	}
	return ds.Cluster.IsDataLost(u.Name) || ds.volumes.HasLostAllCopies(u.Name) || ds.areLasting(u.Pending.Refusals)
}

// homesOf returns the machines of a pending unit. For one that has none, these are the lost
// machines that might have taken it.
func (ds *Controller) homesOf(u *state.Unit) (homes []registry.MachineID) {
	for id := range u.Assigned.All() {
		homes = append(homes, id)
	}
	if len(homes) > 0 {
		return homes
	}
	for _, r := range u.Pending.Refusals {
		for _, id := range r.Machines {
			if ds.isLost(registry.MachineID(id)) {
				homes = append(homes, registry.MachineID(id))
			}
		}
	}
	return homes
}

func (ds *Controller) isLost(id registry.MachineID) bool {
	m := ds.Machines.ByID[id]
	return m != nil && m.Known.State == placement.Lost
}

// areLasting says that none of the refusals ends without an operator, or the return of a lost machine.
func (ds *Controller) areLasting(records []*registry.Refusal) bool {
	var refusals []placement.Refusal
	for _, r := range records {
		refusal := placement.Refusal{Rule: r.Rule}
		for _, id := range r.Machines {
			if m := ds.Machines.ByID[registry.MachineID(id)]; m != nil && m.Known.ID != "" && !ds.isLost(m.ID) {
				refusal.Machines = append(refusal.Machines, m.ID)
			}
		}
		isOfLostMachines := len(r.Machines) > 0 && len(refusal.Machines) == 0
		if !isOfLostMachines && !isLastingRule(r.Rule) {
			return false
		}
		refusals = append(refusals, refusal)
	}
	return len(refusals) > 0 && !ds.Cluster.RoomIsComing(refusals)
}

func isLastingRule(rule string) bool {
	switch rule {
	case placement.RuleMachineID, placement.RuleMetadata, placement.RuleCordon, placement.RuleDrain,
		placement.RuleConflicts, placement.RulePorts, placement.RuleResources, placement.RuleSystemd,
		placement.RuleOutdated:
		return true
	}
	return false
}
