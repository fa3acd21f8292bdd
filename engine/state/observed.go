package state

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

// IsCurrent says whether an observation is of the machine as it is now.
func (ms *Machines) IsCurrent(id registry.MachineID, o Observation) bool {
	m := ms.ByID[id]
	return o.Observed != nil && m != nil && m.Alive != nil && m.Alive.Incarnation == o.Incarnation
}

// HoldsOn says whether something holds of a unit on a machine where it is placed,
// once that has carried out what it was assigned.
func (ms *Machines) HoldsOn(u *Unit, id registry.MachineID, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	a, o := u.Assigned.At(id), u.Observed.At(id)
	return a.Assignment != nil && ms.IsCurrent(id, o) && o.Generation >= a.Generation && holds(a.Assignment, ms.files.Report(u, id))
}

// HoldsAnywhere is HoldsOn, for any of the unit's machines.
func (ms *Machines) HoldsAnywhere(u *Unit, holds func(*registry.Assignment, *registry.Observed) bool) bool {
	for id := range u.Assigned.All() {
		if ms.HoldsOn(u, id, holds) {
			return true
		}
	}
	return false
}

// Active says whether a unit does what it should where it is placed. On a machine that is away
// or silent that isn't known, so MinAvailable= must not count on it.
func (ms *Machines) Active(u *Unit) bool {
	runs := func(a *registry.Assignment, o *registry.Observed) bool {
		return a.Target == registry.Target_LAUNCHED && o.Serves()
	}
	for id := range u.Assigned.All() {
		if ms.HoldsOn(u, id, runs) && ms.ByID[id].Known.State == placement.Ready {
			return true
		}
	}
	return false
}

// Reached says whether units that come after this one may go ahead: it is
// active, or has done its work.
func (ms *Machines) Reached(u *Unit) bool {
	return u.Finished() && u.Record.Failure == "" || ms.HoldsAnywhere(u, Attained)
}

// Attained says whether a unit is active where it was assigned, or has done its work.
func Attained(a *registry.Assignment, o *registry.Observed) bool {
	isDone := o.State() == registry.InstanceFinished
	serves := a.Target != registry.Target_GONE && o.Serves()
	return serves || a.Target == registry.Target_LAUNCHED && isDone
}

// RunningUnclaimed lists the machines that run a unit without an assignment,
// the one that has run it longest first.
func (ms *Machines) RunningUnclaimed(u *Unit) []registry.MachineID {
	var found []registry.MachineID
	for id, o := range u.Observed.All() {
		_, assigned := u.Assigned.Get(id)
		if !assigned && ms.IsCurrent(id, o) && (o.Active == "active" || o.Active == "activating" || o.Active == "reloading") {
			found = append(found, id)
		}
	}
	slices.SortFunc(found, func(a, b registry.MachineID) int {
		return cmp.Or(cmp.Compare(u.Observed.At(a).MainStartUnixUs, u.Observed.At(b).MainStartUnixUs), cmp.Compare(a, b))
	})
	return found
}

// ServesOn says whether a unit gets calls on a machine. A routed one must also have its port.
func (ms *Machines) ServesOn(u *Unit, id registry.MachineID) bool {
	return ms.HoldsOn(u, id, func(a *registry.Assignment, o *registry.Observed) bool {
		isHeldBack := o.Withdrawn || o.PodUnready != ""
		return a.Target == registry.Target_LAUNCHED && o.Serves() && !isHeldBack
	}) && ms.ByID[id].Known.State == placement.Ready
}

// Fails says whether a unit that is to run has failed, could not be started, waits for a restart, or is unhealthy.
func Fails(a *registry.Assignment, o *registry.Observed) bool {
	switch o.State() {
	case registry.InstanceFailed, registry.InstanceRestarting, registry.InstanceUnhealthy:
		return a.Target == registry.Target_LAUNCHED
	case registry.InstanceBlocked:
		_, _, isRefused := registry.CutRefusal(o.Reason) // it gets another machine
		isPassing := isRefused || o.Cause().Kind == registry.KindOvertaken
		return !isPassing && a.Target == registry.Target_LAUNCHED
	}
	return false
}
