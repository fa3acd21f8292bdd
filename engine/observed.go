package engine

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

// isCurrent says whether an observation is of the machine as it is now.
func (ms *machines) isCurrent(id registry.MachineID, o observation) bool {
	m := ms.byID[id]
	return o.Observed != nil && m != nil && m.alive != nil && m.alive.Incarnation == o.Incarnation
}

// holdsOn says whether something holds of a unit on a machine where it is placed,
// once that has carried out what it was assigned.
func (ms *machines) holdsOn(u *unitEntry, id registry.MachineID, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	a, o := u.assigned.at(id), u.observed.at(id)
	return a.Assignment != nil && ms.isCurrent(id, o) && o.Generation >= a.Generation && holds(a.Assignment, o.Observed)
}

// holdsAnywhere is holdsOn, for any of the unit's machines.
func (ms *machines) holdsAnywhere(u *unitEntry, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	for id := range u.assigned.all() {
		if ms.holdsOn(u, id, holds) {
			return true
		}
	}
	return false
}

// active says whether a unit does what it should where it is placed. On a machine that is away
// or silent that isn't known, so MinAvailable= must not count on it.
func (ms *machines) active(u *unitEntry) bool {
	runs := func(a *registry.Assignment, o *registry.Observed) bool {
		return a.Target == registry.Target_LAUNCHED && o.Serves()
	}
	for id := range u.assigned.all() {
		if ms.holdsOn(u, id, runs) && ms.byID[id].known.State == placement.Ready {
			return true
		}
	}
	return false
}

// reached says whether units that come after this one may go ahead: it is
// active, or has done its work.
func (ms *machines) reached(u *unitEntry) bool {
	return u.finished() && u.rec.Failure == "" || ms.holdsAnywhere(u, attained)
}

// attained says whether a unit is active where it was assigned, or has done its work.
func attained(a *registry.Assignment, o *registry.Observed) bool {
	done := o.Active == "inactive" && o.Reason == "" && (o.Result == "" || o.Result == "success")
	return a.Target != registry.Target_GONE && o.Serves() || a.Target == registry.Target_LAUNCHED && done
}

// runningUnclaimed lists the machines that run a unit without an assignment,
// the one that has run it longest first.
func (ms *machines) runningUnclaimed(u *unitEntry) []registry.MachineID {
	var found []registry.MachineID
	for id, o := range u.observed.all() {
		_, assigned := u.assigned.get(id)
		if !assigned && ms.isCurrent(id, o) && (o.Active == "active" || o.Active == "activating" || o.Active == "reloading") {
			found = append(found, id)
		}
	}
	slices.SortFunc(found, func(a, b registry.MachineID) int {
		return cmp.Or(cmp.Compare(u.observed.at(a).MainStartUnixUs, u.observed.at(b).MainStartUnixUs), cmp.Compare(a, b))
	})
	return found
}
