package deploy

import (
	"cmp"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// Command is what the user typed.
func (g Goal) Command() string {
	if g.Applied {
		return "apply"
	}
	return cmp.Or(g.Typed, g.Verb)
}

// place says where a unit is. It uses the machine's name where no script expects its id.
func (g Goal) place(s *api.UnitState) string {
	if g.Applied && s.Hostname != "" {
		return s.Hostname
	}
	return Place(s, false)
}

// judgeRollout returns the progress of a unit that may be changing from one version to
// the next. The argument is says how its start went.
func (g Goal) judgeRollout(u api.Unit, is Outcome) Outcome {
	r := u.Rollout
	switch {
	case g.Back != nil:
		return g.judgeBack(u)
	case r == nil || r.Failed != "" || g.Verb == "load":
		return is
	case u.Finished && u.Failure == "", is.Done && api.ExitCode(is.Err) == api.ExitUnplaced:
		return is // a job has had its run, or no machine takes the unit
	}
	var turn, at []string
	for i := range u.States {
		switch s := &u.States[i]; {
		case s.Assigned != "launched":
		case s.Generation < r.Generation:
			turn = append(turn, g.place(s))
		default:
			at = append(at, describeAt(g.place(s), s))
		}
	}
	switch {
	case len(at) == 0 && len(turn) == 0: // it is on no machine
		return is
	case len(at) == 0:
		return Outcome{Waiting: "its turn on " + strings.Join(turn, ", "), Queued: true}
	case is.Done && is.Err == nil:
		return Outcome{Waiting: strings.Join(at, "; ") + ", watched until it has settled"}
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
