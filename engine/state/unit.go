package state

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Unit is all that the registry has about one unit. It is read when the
// unit is looked at, and not kept: there may be a million.
type Unit struct {
	Name     unit.Name
	Record   *registry.Unit // nil when there is none, or it isn't readable
	Created  registry.Revision
	Modified registry.Revision
	Assigned PerMachine[Assignment]
	Observed PerMachine[Observation]
	Pending  *registry.Pending
	Pended   registry.Revision // the pending record's modification; 0 none
}

// Assignment is an assignment's record, with its revisions.
type Assignment struct {
	*registry.Assignment // nil when it isn't readable
	Created, Modified    registry.Revision
}

// Observation is a machine's report about a unit, with its revision.
type Observation struct {
	*registry.Observed // nil when it isn't readable
	Modified           registry.Revision
}

// WantedItself says whether an operator wants the unit on a machine.
func (u *Unit) WantedItself() bool {
	t := u.Record.GetTarget()
	return t == registry.Target_LOADED || t == registry.Target_LAUNCHED
}

// Wanted says whether a unit is to be on a machine, for its own sake or because
// others require it.
func (u *Unit) Wanted(c *placement.Cluster) bool {
	required, _ := u.Required(c)
	return u.WantedItself() || required
}

// Required says whether a unit that is only submitted is to be loaded for others'
// sake, and whether on each machine.
func (u *Unit) Required(c *placement.Cluster) (required, everywhere bool) {
	if u.Record.GetTarget() != registry.Target_INACTIVE || u.Name.IsTemplate() {
		return false, false
	}
	return c.IsRequired(u.Name)
}

// Nothing says that the registry has nothing about the unit.
func (u *Unit) Nothing() bool {
	return u.Modified == 0 && u.Pended == 0 && len(u.Assigned) == 0 && len(u.Observed) == 0
}

// Finished says that the unit is a job that has had its run.
func (u *Unit) Finished() bool {
	return registry.IsFinished(u.Record)
}

// Machines lists where the unit is assigned or observed, sorted.
func (u *Unit) Machines() []registry.MachineID {
	ids := make([]registry.MachineID, 0, len(u.Assigned)+len(u.Observed))
	for id := range u.Assigned.All() {
		ids = append(ids, id)
	}
	for id := range u.Observed.All() {
		if _, ok := u.Assigned.Get(id); !ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// MayExist says that some machine may still have the unit.
func (u *Unit) MayExist() bool {
	for _, o := range u.Observed.All() {
		if o.Observed != nil && !o.Gone {
			return true
		}
	}
	return false
}

// HoldsUnit says whether the machine has the unit, in an observation without
// an assignment.
func HoldsUnit(o Observation) bool {
	if rule, _, _ := registry.CutRefusal(o.Reason); rule == registry.RuleNameTaken || o.Gone {
		return false
	}
	return o.Unclaimed || o.Load == "loaded" || o.Active != "" && o.Active != "inactive" && o.Active != "failed"
}

// Leaving says that the unit is to leave the machine, now or after it has lingered.
func (a Assignment) Leaving() bool { return a.GetTarget() == registry.Target_GONE || a.GetLingers() }

// Live says that the assignment is readable, and tells its machine to keep the unit.
func (a Assignment) Live() bool { return a.Assignment != nil && !a.Leaving() }

// IsTimer reports whether a unit is a timer. Like a job, a timer leaves its
// machine before it goes to another: it never elapses on both, and it takes its
// state along.
func (u *Unit) IsTimer() bool { return u.Name.Type() == "timer" }
