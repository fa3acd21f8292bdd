package stoporder

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// StandIns knows the units that start first.
type StandIns interface {
	Lingers(*state.Unit, registry.MachineID) bool
}

// OrderOn returns the start order that holds a moved unit back until its old copy has stopped; nil if
// it need not wait. The unit is assigned meanwhile, so that it keeps its room and pulls its images.
//
// The units of a group wait for each other's old copies, because one start can pull in the others.
func (so *Controller) OrderOn(u *state.Unit, to registry.MachineID, want *registry.Assignment) *registry.StartOrder {
	if want.Target != registry.Target_LAUNCHED || want.Global || !so.isArriving(u, to) {
		return nil
	}
	if order := so.orderFor(u, to); order != nil {
		return order
	}
	for _, name := range so.Cluster.Group(u.Name) {
		if order := so.orderFor(so.Records.Unit(name), to); order != nil {
			so.waiting.Set(name, u.Name, true)
			return order
		}
	}
	return nil
}

// isArriving says that a unit has not been free to start on a machine so far. A machine that has given
// up waiting must not wait again at each restart.
func (so *Controller) isArriving(u *state.Unit, to registry.MachineID) bool {
	a := u.Assigned.At(to)
	o := u.Observed.At(to)
	if so.Machines.IsCurrent(to, o) && isRunning(o.Active) && o.Reason == "" {
		return false
	}
	return a.GetTarget() != registry.Target_LAUNCHED || a.Order.GetStoppingOn() != ""
}

// orderFor returns the order to wait for a copy of u on another machine; nil if none is stopping.
func (so *Controller) orderFor(u *state.Unit, to registry.MachineID) *registry.StartOrder {
	for id := range u.Assigned.All() {
		if id != to && so.stopsOn(u, id) {
			return &registry.StartOrder{
				Awaited:    string(u.Name),
				StoppingOn: so.Machines.Entry(id).Name(),
				StopMaxMs:  so.files.waitFor(u).Milliseconds(),
			}
		}
	}
	return nil
}

// stopsOn says that a machine which u leaves is going to report its stop. A failover never waits.
func (so *Controller) stopsOn(u *state.Unit, id registry.MachineID) bool {
	a := u.Assigned.At(id)
	o := u.Observed.At(id)
	is := so.Cluster.Unit(u.Name)
	switch {
	case is.OnSeveral(), so.handlers.IsFollower(u):
		return false
	case so.Machines.Entry(id).Known.State != placement.Ready, !so.Machines.MayRun(id, u.Name, unit.FencingNone):
		return false
	case a.GetTarget() == registry.Target_GONE:
		return !o.GetGone() || o.Generation < a.Generation
	}
	return !so.standIns.Lingers(u, id)
}
