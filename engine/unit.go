package engine

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// unitEntry is all that the registry has about one unit. It is read when the
// unit is looked at, and not kept: there may be a million.
type unitEntry struct {
	name     unit.Name
	rec      *registry.Unit // nil when there is none, or it isn't readable
	created  registry.Revision
	modified registry.Revision
	assigned perMachine[assignment]
	observed perMachine[observation]
	pending  *registry.Pending
	pended   registry.Revision // the pending record's modification; 0 none
}

type assignment struct {
	*registry.Assignment // nil when it isn't readable
	created, modified    registry.Revision
}

type observation struct {
	*registry.Observed // nil when it isn't readable
	modified           registry.Revision
}

// wantedItself says whether an operator wants the unit on a machine.
func (u *unitEntry) wantedItself() bool {
	t := u.rec.GetTarget()
	return t == registry.Target_LOADED || t == registry.Target_LAUNCHED
}

// wanted says whether a unit is to be on a machine, for its own sake or because
// others require it.
func (u *unitEntry) wanted(c *placement.Cluster) bool {
	required, _ := u.required(c)
	return u.wantedItself() || required
}

// required says whether a unit that is only submitted is to be loaded for others'
// sake, and whether on each machine.
func (u *unitEntry) required(c *placement.Cluster) (required, everywhere bool) {
	if u.rec.GetTarget() != registry.Target_INACTIVE || u.name.IsTemplate() {
		return false, false
	}
	return c.IsRequired(u.name)
}

// nothing says that the registry has nothing about the unit.
func (u *unitEntry) nothing() bool {
	return u.modified == 0 && u.pended == 0 && len(u.assigned) == 0 && len(u.observed) == 0
}

// finished says that the unit is a job that has had its run.
func (u *unitEntry) finished() bool {
	return registry.IsFinished(u.rec)
}

// machines lists where the unit is assigned or observed, sorted.
func (u *unitEntry) machines() []registry.MachineID {
	ids := make([]registry.MachineID, 0, len(u.assigned)+len(u.observed))
	for id := range u.assigned.all() {
		ids = append(ids, id)
	}
	for id := range u.observed.all() {
		if _, ok := u.assigned.get(id); !ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// mayExist says that some machine may still have the unit.
func (u *unitEntry) mayExist() bool {
	for _, o := range u.observed.all() {
		if o.Observed != nil && !o.Gone {
			return true
		}
	}
	return false
}

// holdsUnit says whether the machine has the unit, in an observation without
// an assignment.
func holdsUnit(o observation) bool {
	if rule, _, _ := registry.CutRefusal(o.Reason); rule == registry.RuleNameTaken || o.Gone {
		return false
	}
	return o.Unclaimed || o.Load == "loaded" || o.Active != "" && o.Active != "inactive" && o.Active != "failed"
}

func (a assignment) leaving() bool { return a.GetTarget() == registry.Target_GONE || a.GetLingers() }

// live says that the assignment is readable, and tells its machine to keep the unit.
func (a assignment) live() bool { return a.Assignment != nil && !a.leaving() }
