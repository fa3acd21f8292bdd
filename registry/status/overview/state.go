package overview

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// Grade says how well something is.
type Grade string

// The grades.
const (
	Bad  Grade = "bad"  // it doesn't work
	Warn Grade = "warn" // it needs attention
	Busy Grade = "busy" // it is changing
	Good Grade = "good"
	Idle Grade = "idle" // it is not meant to run
)

// Rank sorts the worst grade first.
func (g Grade) Rank() int {
	switch g {
	case Bad:
		return 0
	case Warn:
		return 1
	case Busy:
		return 2
	case Good:
		return 3
	}
	return 4
}

// State is the state of a unit or a machine, in one word.
type State struct {
	Word  string `json:"word"`
	Grade Grade  `json:"grade"`
}

// StateOf returns the state of a unit on one machine. With a nil s, the unit is on none.
func StateOf(u *api.Unit, s *api.UnitState, now time.Time) State {
	if s == nil {
		return stateNowhere(u)
	}
	problem, troubled := attention.OfUnit(api.Unit{States: []api.UnitState{*s}}, now)
	switch {
	case problem.Code == attention.CodeRestarted:
		return State{"restarted", Busy}
	case problem.Code == attention.CodeOutOfMemory:
		return State{"out of memory", Warn}
	case problem.Code == attention.CodeUnitDead:
		return State{"dead", Bad}
	case problem.Code == attention.CodeOutputBlocked:
		return State{"blocked", Bad}
	case problem.Undecided:
		return State{"starting", Busy}
	case problem.IsStuck():
		return State{"stuck", Warn}
	case troubled && !problem.Bad:
		return State{"restarting", Warn}
	case troubled && s.Health == "unhealthy" && s.Active != "failed":
		return State{"unhealthy", Bad}
	case troubled:
		return State{"failed", Bad}
	case attention.IsStranded(*u):
		return State{"down", Bad}
	case s.Active == api.Unknown:
		return State{"unknown", Warn}
	case s.Active == "deactivating", s.Assigned == api.TargetGone:
		return State{"stopping", Busy}
	case s.Active == "inactive" && (u.Finished || ranForAnother(u, s)):
		return State{"finished", Idle}
	case s.Assigned == api.TargetLoaded && !s.Reported, s.Active == "inactive" && s.Done >= s.Generation:
		return State{"stopped", Idle}
	case !s.Reported, s.Active == "", s.Active == "inactive", s.Active == "activating", s.Health == "starting":
		return State{"starting", Busy}
	case u.Rollout != nil && u.Rollout.Failed == "":
		return State{"updating", Busy}
	case s.Sub == "running":
		return State{"running", Good}
	}
	return State{s.Active, Good}
}

// ranForAnother reports whether another unit, such as a timer, has started a loaded unit with success.
// A stop by a person is a change of the unit, and so is later than that start.
func ranForAnother(u *api.Unit, s *api.UnitState) bool {
	return u.Target != api.TargetLaunched && s.Result == "success" && s.MainStarted.After(u.Changed)
}

func stateNowhere(u *api.Unit) State {
	switch {
	case u.Broken != "", u.Failure != "":
		return State{"failed", Bad}
	case u.Pending != nil:
		return State{"pending", Bad}
	case u.Template:
		return State{"template", Idle}
	case u.Finished:
		return State{"finished", Idle}
	case deploy.Wanted(*u) && !u.Overlay:
		return State{"starting", Busy}
	}
	return State{"stopped", Idle}
}

// StateOfMachine returns the state of a machine, before [Machine.NoteUnit] has seen its units.
func StateOfMachine(m api.Machine) State {
	switch problem, troubled := attention.OfMachine(m); {
	case problem.Undecided:
		return State{"rebooting", Busy}
	case troubled && m.State == api.StateAlive && problem.Bad, len(attention.OfServices(m)) > 0:
		return State{"faulty", Bad}
	case m.State == api.StateAlive && (troubled || len(m.PathFaults)+len(m.Gaps) > 0):
		return State{"degraded", Warn}
	case troubled && problem.Bad:
		return State{m.State, Bad}
	case troubled:
		return State{m.State, Warn}
	case m.Reboot != nil:
		return State{"rebooting", Busy}
	case m.Drain:
		return drained
	case m.Cordon:
		return State{"cordoned", Idle}
	}
	return State{m.State, Good}
}
