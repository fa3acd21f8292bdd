package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// kindRun is the Kind of a unit that fails, is dead, blocked or unhealthy, or keeps restarting.
const kindRun = ""

// IsAboutRun reports whether it says that a unit fails, is dead, blocked or unhealthy, or keeps restarting.
func (p Problem) IsAboutRun() bool {
	codes := []Code{CodeUnitFailed, CodeUnitDead, CodeOutputBlocked, CodeUnitUnhealthy, CodeCrashLoop}
	return slices.Contains(codes, p.Code) && !p.Undecided
}

// spread is one kind of trouble on all machines that have it. The details are those of the last machine.
type spread struct {
	trouble
	hosts []string
}

func (s spread) exists() bool { return len(s.hosts) > 0 }

// describe completes a unit's problem. state is what the unit is on those machines.
func (s spread) describe(p Problem, state string) Problem {
	p.Code = s.code
	p.What = strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", state, strings.Join(s.hosts, ", "), s.why), ": ")
	p.Next = cmp.Or(s.next, p.Next)
	p.Cause = s.cause
	p.Bad = p.IsAboutRun() && s.code != CodeCrashLoop
	return p
}

// OfUnit says what is wrong with a unit; false when nothing is.
func OfUnit(u api.Unit, now time.Time) (Problem, bool) {
	name := shortName(u.Name)
	var troubles map[Code]spread // nil for most units
	for _, s := range u.States {
		t := troubleOf(name, s, now)
		if t.code == "" {
			continue
		}
		if troubles == nil {
			troubles = map[Code]spread{}
		}
		troubles[t.code] = spread{t, append(troubles[t.code].hosts, s.Called())}
	}
	p := worstOfUnit(u, troubles, now)
	if p.Code == "" {
		return Problem{}, false
	}
	p.extent = extentOfUnit(u, troubles)
	if isRolledBack := p.Code == CodeRolledBack; u.Set != "" && (isRolledBack || p.IsAboutRun()) {
		p.Member = SetMember{Set: u.Set, Changed: u.Changed, RolledBack: isRolledBack}
	}
	return p, true
}

// worstOfUnit returns a problem without a Code if the unit is well.
func worstOfUnit(u api.Unit, troubles map[Code]spread, now time.Time) Problem {
	name := shortName(u.Name)
	p := Problem{About: name, Unit: u.Name, Next: "clusterctl journal " + name, Subject: unitSubject(u.Name)}
	switch starting := troubles[CodeUnitStarting]; {
	case u.Broken != "":
		p.Code = CodeUnitBroken
		p.Kind = "broken"
		p.Bad = true
		p.What = "its record can't be read: " + u.Broken
		p.Next = "replace it with its unit file: clusterctl submit --replace FILE"
	case u.Pending != nil:
		return ofPending(p, u)
	case troubles[CodeUnitFailed].exists():
		p = troubles[CodeUnitFailed].describe(p, "failed")
		if u.Activates != "" { // a socket or path gives up on a service that keeps failing
			p.Cause = unitSubject(u.Activates)
		}
	case u.Failure != "":
		p.Code = CodeUnitFailed
		p.Bad = true
		p.What = "its run failed: " + u.Failure
	case troubles[CodeUnitDead].exists():
		return troubles[CodeUnitDead].describe(p, "is dead")
	case troubles[CodeOutputBlocked].exists():
		return troubles[CodeOutputBlocked].describe(p, "is blocked on its output")
	case troubles[CodeUnitUnhealthy].exists():
		return troubles[CodeUnitUnhealthy].describe(p, "unhealthy")
	case troubles[CodeCrashLoop].exists():
		return withRestarts(troubles[CodeCrashLoop].describe(p, "keeps restarting"), u)
	case troubles[CodeOutOfMemory].exists():
		p.Kind = "memory"
		return troubles[CodeOutOfMemory].describe(p, "keeps running out of memory")
	case starting.progress.Kind == registry.KindRecovery:
		return awaitsSecondMachine(p, starting.progress, strings.Join(starting.hosts, ", "))
	case starting.exists():
		return unlessStuck(inProgress(p, starting.progress, strings.Join(starting.hosts, ", ")), u, now)
	case AwaitsRepair(u):
		return ofRolledBack(p, u)
	case troubles[CodeRestarted].exists():
		p.Undecided = true
		return troubles[CodeRestarted].describe(p, "has just restarted")
	}
	return p
}

func ofPending(p Problem, u api.Unit) Problem {
	p.Code = CodeUnitPending
	p.Kind = "pending"
	p.Bad = len(u.States) == 0
	p.What = "pending: " + u.Pending.Text
	p.Next = "clusterctl explain " + p.About
	if len(u.States) == 1 && deploy.OutOfReach(u.States[0].MachineIs) {
		p.Bad = IsStranded(u)
		p.Cause = machineSubject(u.States[0].Machine)
	}
	return p
}

func ofRolledBack(p Problem, u api.Unit) Problem {
	number := u.Rollout.Number
	p.Code = CodeRolledBack
	p.Kind = fmt.Sprint("rolled back ", number)
	p.What = fmt.Sprintf("version %d was rolled back: %s", number, u.Rollout.Failed)
	p.Next = "clusterctl history " + p.About
	if f := u.Rollout.Failure; f.Unit != "" && f.Unit != u.Name { // this instance may never have run that version
		p.What = fmt.Sprintf("has its previous version, because version %d failed in %s: %s", number, shortName(f.Unit), f.Cause)
		p.Cause = unitSubject(f.Unit)
	}
	return p
}

func withRestarts(p Problem, u api.Unit) Problem {
	restarts := uint32(0)
	for _, s := range u.States {
		restarts = max(restarts, s.Restarts)
	}
	if restarts > 1 {
		p.What += fmt.Sprintf(" (%d times so far)", restarts)
	}
	return p
}

// allOfUnit adds the problems that a unit can have beside that of [OfUnit].
func allOfUnit(u api.Unit, now time.Time) (all []Problem) {
	if p, has := OfUnit(u, now); has {
		all = append(all, p)
	}
	if p, has := OfOldSecrets(u); has {
		all = append(all, p)
	}
	return append(all, ofOpenAccess(u)...)
}

// Undecided returns the units of which it is not known yet whether they work: a job during its run,
// a service that is starting or has just ended, and a unit whose machine is not heard from.
func Undecided(units []api.Unit) (all []Problem) {
	for _, u := range units {
		if slices.ContainsFunc(u.States, func(s api.UnitState) bool {
			isChanging := s.Active == "activating" || !s.DeadSince.IsZero()
			return isChanging || s.Active == api.Unknown || whyNotReady(s) != ""
		}) {
			all = append(all, Problem{Subject: unitSubject(u.Name), Undecided: true})
		}
	}
	return all
}

// inProgress completes the problem of a unit whose start is under way on some machines.
func inProgress(t Problem, reason registry.Reason, on string) Problem {
	t.Code = CodeUnitStarting
	t.Undecided = true
	if awaited := reason.Subject; reason.Kind == registry.KindDependency { // if anything is broken, it is the dependency
		t.What = fmt.Sprintf("not started on %s: %s (depends_on), for up to %.0f minutes", on, reason.Text, registry.DependencyWaitMax.Minutes())
		t.Next = "clusterctl status " + awaited
		t.Cause = unitSubject(unit.Name(awaited))
		return t
	}
	t.What = "is still starting on " + on + ": " + reason.Text
	t.Next = "wait for it; see clusterctl status " + t.About
	t.Kind = kindStarting
	t.GracePeriod = progressMax
	return t
}

// awaitsSecondMachine completes the problem of a unit that the first of two machines holds back.
func awaitsSecondMachine(t Problem, reason registry.Reason, on string) Problem {
	second := phrase.ShellWord(reason.Subject)
	t.What = "not started on " + on + ": " + reason.Text
	t.Next = "bring " + second + " back; or if it is off and was not recovered: clusterctl machine confirm-dead " + second
	t.Code = CodeUnitHeld
	t.Kind = "recovery"
	t.Bad = true
	return t
}

// strandedOn returns a state of a unit that should run, but is only on dead machines.
func strandedOn(u api.Unit) (api.UnitState, bool) {
	shouldRun := u.Target == api.TargetLaunched && !u.Finished
	isElsewhere := slices.ContainsFunc(u.States, func(s api.UnitState) bool { return !s.IsLost() })
	if !shouldRun || isElsewhere || len(u.States) == 0 {
		return api.UnitState{}, false
	}
	return u.States[0], true
}

// IsStranded reports whether a unit should run, but is only on dead machines.
func IsStranded(u api.Unit) bool {
	_, stranded := strandedOn(u)
	return stranded
}

func shortName(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") }

func unitSubject(name unit.Name) string { return "unit " + string(name) }

// OfOldSecrets says that a unit lacks the current revisions of secrets; false if it has them, or is
// on no machine.
func OfOldSecrets(u api.Unit) (Problem, bool) {
	if len(u.OldSecrets) == 0 || len(u.States) == 0 {
		return Problem{}, false
	}
	t := Problem{About: strings.TrimSuffix(string(u.Name), ".service"), Unit: u.Name, What: "has an old revision of the secret " + u.OldSecrets[0],
		Next: "set the current value again: clusterctl secret set " + u.OldSecrets[0], Subject: "secrets of " + string(u.Name)}
	t.Code = CodeOldSecret
	t.extent = strings.Join(u.OldSecrets, " ")
	if len(u.OldSecrets) > 1 {
		t.What = "has old revisions of the secrets " + phrase.SomeOf(u.OldSecrets)
	}
	if u.Set != "" {
		t.Next = "apply its application again: clusterctl apply --set " + phrase.ShellWord(u.Set) + " DIRECTORY"
	}
	return t, true
}
