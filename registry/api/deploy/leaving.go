package deploy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Leaving is the progress of a unit that should leave its machine.
type Leaving struct {
	Left    bool   // it is off the machines, and has settled
	To      string // where it is now
	Failed  string // why it doesn't run there
	Waiting string // what is still to come
	Blocked string // why it can't leave
	Firm    bool   // and won't by itself
}

// EvaluateLeaving returns the progress of a unit that should leave some machines.
func EvaluateLeaving(u api.Unit, from func(registry.MachineID) bool) Leaving {
	var l Leaving
	for i := range u.States {
		s := &u.States[i]
		if !from(s.Machine) {
			continue
		}
		switch to := s.Assigned == "loaded" || s.Assigned == "launched"; {
		case to && u.Pending != nil:
			l.Blocked, l.Firm = blocker(u.Pending)
			return l
		case Lingers(s):
			continue
		case to && OutOfReach(s.MachineIs) && s.MachineIs != api.StateAway:
			l.Blocked = Place(s, false) + " is " + s.MachineIs + ", and can't stop it"
			return l
		case to:
			l.Waiting = "the engine to decide"
			return l
		}
		l.Waiting = Describe(s)
	}
	if l.Waiting != "" {
		return l
	}
	if !u.Known || u.Target == "inactive" || u.Target == "gone" {
		return Leaving{Left: true}
	}
	verb := "start"
	if u.Target == "loaded" {
		verb = "load"
	}
	var on *api.UnitState
	for i := range u.States {
		if s := &u.States[i]; s.Assigned == "loaded" || s.Assigned == "launched" {
			on = s
		}
	}
	if on == nil {
		l.Waiting = "a machine to be chosen"
		if u.Pending != nil {
			return Leaving{Left: true, Failed: fmt.Sprintf("%s is on no machine: %s", u.Name, u.Pending.Text)}
		}
		return l
	}
	o := Goal{Verb: verb, Name: u.Name, Generation: on.Generation}.judgeState(on)
	if !o.Done {
		l.Waiting = o.Waiting
		return l
	}
	l = Leaving{Left: true, To: Place(on, false)}
	if o.Err != nil {
		l.Failed = o.Err.Error()
	}
	return l
}

// OutOfReach says whether a machine in this state can stop nothing now.
func OutOfReach(state string) bool { return state != api.StateAlive && state != api.StateSuspect }

// Lingers says whether a unit has left a machine as far as is possible now: it is
// stopped there once the machine is back.
func Lingers(s *api.UnitState) bool {
	return OutOfReach(s.MachineIs) && s.Assigned != "loaded" && s.Assigned != "launched"
}

// blocker says why a unit can't leave, and whether that may end by itself.
func blocker(p *api.Pending) (why string, firm bool) {
	return cmp.Or(p.Blocker, p.Text), !slices.ContainsFunc(p.Refusals, func(r api.Refusal) bool { return r.Rule == registry.RuleMinAvailable })
}
