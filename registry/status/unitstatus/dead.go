package unitstatus

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// markDead leaves [api.UnitState.DeadSince] only where a unit has no good reason to be inactive.
func (p Units) markDead(u *api.Unit, record *registry.Unit, about status.About) {
	isMeantToRun := u.Target == api.TargetLaunched && !u.Finished && !record.OneOff && !about.MayRest
	for i := range u.States {
		s := &u.States[i]
		if s.DeadSince.IsZero() {
			continue
		}
		isDue := isMeantToRun && s.Assigned == api.TargetLaunched && s.Done >= s.Generation
		if isDue && !p.isInReboot(s.Machine) && !p.hasTriggerOn(s.Machine, u.Name) {
			p.blameDependency(s, about.StopsWith)
		} else {
			s.DeadSince = time.Time{}
		}
	}
}

func (p Units) isInReboot(m registry.MachineID) bool {
	r := p.RebootOf(m)
	return r != nil && r.Failed == "" && r.Phase != api.RebootWaiting
}

// hasTriggerOn reports whether a timer, socket or path starts a service when it is needed.
func (p Units) hasTriggerOn(m registry.MachineID, service unit.Name) bool {
	return slices.ContainsFunc(p.On(m), func(name unit.Name) bool {
		if !slices.Contains([]string{"timer", "socket", "path"}, name.Type()) {
			return false
		}
		a := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(m, name))
		isLaunched := a.GetTarget() == registry.Target_LAUNCHED
		return isLaunched && p.Files.About(p.View, unit.Hash(a.File), name).Activates == service
	})
}

// blameDependency names the unit with which a dead one has stopped. While that unit is being changed,
// the stop is part of the change, and the agent starts both again.
func (p Units) blameDependency(s *api.UnitState, dependencies []unit.Name) {
	for _, name := range dependencies {
		assignment := p.Record(registry.AssignmentKey(s.Machine, name))
		d, isHere := p.unitState(s.Machine, assignment, p.Record(registry.ObservedKey(s.Machine, name)))
		switch {
		case !isHere:
		case d.Done < d.Generation, d.Cause().IsProgress() && d.Active != "active":
			s.DeadSince = time.Time{}
			return
		case d.Active != "active":
			s.StoppedWith = name
		case d.Restarts == 0 && d.Since.After(s.DeadSince): // the agent starts the unit only now
			s.DeadSince = d.Since
		}
	}
}
