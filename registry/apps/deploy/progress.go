package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Command is what the user typed.
func (g Goal) Command() string {
	if g.Applied {
		return cmp.Or(g.Typed, "apply")
	}
	return cmp.Or(g.Typed, string(g.Verb))
}

// judgeRollout returns the progress of a unit that may be changing from one version to
// the next. The argument is says how its start went.
func (g Goal) judgeRollout(u api.Unit, is Outcome) Outcome {
	r := u.Rollout
	switch {
	case g.Back != nil:
		return g.judgeBack(u)
	case r == nil || r.Failed != "" || g.Verb == VerbLoad:
		return is
	case u.Finished && u.Failure == "", is.Done && api.ExitCode(is.Err) == api.ExitUnplaced:
		return is // a job has had its run, or no machine takes the unit
	}
	var turn, at []string
	serves := true
	unchecked := false
	for i := range u.States {
		switch s := &u.States[i]; {
		case s.Assigned != "launched":
		case s.AwaitsStandIn() && s.StandIn.State == api.StandInServing && s.StandIn.Reason != "":
			return Outcome{Waiting: s.Called() + ": surge instance running, but " + s.StandIn.Reason}
		case s.AwaitsStandIn():
			return Outcome{Waiting: s.Called() + ": surge instance " + s.StandIn.State + ", watched until it has settled"}
		case s.Generation < r.Generation:
			turn = append(turn, s.Called())
		default:
			at = append(at, Describe(s))
			healthy := s.Health == "" || s.Health == "healthy"
			serves = serves && healthy && s.Ingress == ""
			serves = serves && s.Watch != api.WatchDoubted && !s.NotListening
			serves = serves && s.Active == "active"
			unchecked = unchecked || s.Health != "healthy" && !s.Ready
		}
	}
	switch {
	case len(at) == 0 && len(turn) == 0: // it is on no machine
		return is
	case len(at) == 0 && u.Pending != nil:
		return Outcome{Waiting: strings.Join(turn, ", ") + ": " + u.Pending.Text}
	case len(at) == 0:
		return Outcome{Waiting: "its turn on " + strings.Join(turn, ", "), Queued: true}
	case is.Done && is.Err == nil:
		waiting := strings.Join(at, "; ") + ", watched until it has settled"
		return Outcome{Waiting: waiting, Settling: serves && len(turn) == 0, Unchecked: unchecked}
	}
	return Outcome{Waiting: strings.Join(at, "; ")} // the engine decides whether it is good
}

// judgeBack is for a change that was taken back: it is over once the previous version
// is back.
func (g Goal) judgeBack(u api.Unit) Outcome {
	before := g
	before.Back, before.Generation = nil, g.Back.Generation+1
	o := before.judgeRaise(u)
	if !o.Done {
		return Outcome{Waiting: "the previous version, on " + o.Waiting}
	}
	return Outcome{Done: true, Back: true, Err: o.Err}
}

// judgeMove returns the progress of a unit that was asked to move.
func (g Goal) judgeMove(u api.Unit) Outcome {
	switch {
	case !u.Known || u.Target == "gone":
		if !u.Known && !g.Seen {
			return Outcome{Waiting: "the change to arrive"}
		}
		return g.failed(api.ExitFailed, "it was destroyed meanwhile by %s", cmp.Or(u.Who, "someone"))
	case u.Revision < g.Revision:
		return Outcome{Waiting: "the change to arrive"}
	case u.Wish != nil && u.Wish.Machine != g.To:
		other := api.NameOfMachine(u.Wish.Machine, u.Wish.Hostname)
		return g.failed(api.ExitFailed, "%s asked for another machine meanwhile, %s", cmp.Or(u.Wish.Who, "someone"), other)
	case u.Wish != nil && len(u.Wish.Declined) > 0:
		to := api.NameOfMachine(u.Wish.Machine, u.Wish.Hostname)
		return g.failed(api.ExitUnplaced, "%s can't take it, and nothing was changed:\n  %s", to, strings.Join(u.Wish.Declined, "\n  "))
	case u.Wish != nil && u.Pending != nil:
		why, _ := blocker(u.Pending)
		return Outcome{Waiting: why}
	case u.Wish != nil:
		return Outcome{Waiting: "the engine to decide"}
	}
	s := u.On(g.To)
	if s == nil || s.Assigned == "gone" || s.Unclaimed {
		return g.wentElsewhere(u)
	}
	as := Goal{Verb: VerbStart, Name: g.Name, Generation: s.Generation}
	if u.Target == "loaded" {
		as.Verb = VerbLoad
	}
	o := as.judgeState(s)
	switch {
	case o.Err != nil:
		return g.failedOn(s, cmp.Or(s.Reason, result(s)))
	case !o.Done:
		return o
	case len(u.States) > 1:
		return Outcome{Waiting: describeAll(u.States)}
	}
	return Outcome{Done: true, Line: fmt.Sprintf("Unit %s moved to %s", g.Name, s.Called())}
}

// wentElsewhere is the outcome of a move whose machine no longer has the unit.
func (g Goal) wentElsewhere(u api.Unit) Outcome {
	for _, s := range u.States {
		if r := s.FirstRefusal; r != nil && r.Machine == g.To && s.Machine != g.To {
			s = r.AsState()
		}
		if why := Refusal(&s); why != "" && s.Machine == g.To {
			return g.failed(api.ExitFailed, "%s has refused it: %s; see clusterctl status %s", s.Called(), why, g.Name)
		}
	}
	where := describeAll(u.States)
	return g.failed(api.ExitFailed, "it went elsewhere meanwhile: %s", cmp.Or(where, "it is on no machine"))
}

// Leaving is the progress of a unit that should leave its machine.
type Leaving struct {
	Left    bool   // it is off the machines, and has settled
	To      string // where it is now
	Place   string // the same, as [Place] has it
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
			l.Blocked = s.Called() + " is " + s.MachineIs + ", and can't stop it"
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
	verb := VerbStart
	if u.Target == "loaded" {
		verb = VerbLoad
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
	l = Leaving{Left: true, To: on.Called(), Place: Place(on, false)}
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

// AwaitsRun reports whether a machine puts a unit's change off until a job's run has ended.
func AwaitsRun(u api.Unit) bool {
	return slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Cause().Kind == registry.KindRun })
}
