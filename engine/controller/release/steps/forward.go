package steps

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// progress is how far a unit or a step is. The order is from good to bad.
type progress int

const (
	passed   progress = iota
	settling          // later steps may begin, but it has not proved good yet
	onTrial           // its first copy is healthy with the new version; later steps may try theirs
	blocked           // it will never pass, and the release goes on without the steps after it
	unplaced          // no machine takes it; that may change while other steps are at work
	working
)

// pass is one look at the steps of a release that goes forward.
type pass struct {
	*Release
	now time.Time
	// idle says that nothing else is happening which could make room for an unplaced unit.
	idle bool
	// stuck are the families that have a unit which does not work; see retreat.
	stuck map[unit.Name]bool
	// proven has the services of the steps so far, and whether a replica has settled with the new text.
	proven map[unit.Name]bool
	shaken map[unit.Name]bool // see shakenServices
	spared map[unit.Name]bool // see sparedUnits

	lastStart time.Time // see latestStart

	Decision
	seen  [working + 1]bool
	fatal bool // Failure takes the release back

	watching bool // a new or restarted service has passed for the steps after it, but not for the release
}

// forward gives each step its turn, and judges those that have had it.
func (r *Release) forward(now time.Time) Decision {
	p := r.look(now, false)
	if p.seen[unplaced] && !p.seen[working] {
		p = r.look(now, true)
	}
	switch {
	case p.fatal:
		return Decision{Phase: registry.ReleasePhase_RELEASE_BACK, Held: r.updating(), Failure: p.Failure}
	case len(p.Writes) > 0 || p.seen[working] || p.seen[unplaced] || p.seen[settling], r.needsRemovedInstance():
		return Decision{Writes: p.Writes, Held: p.Held, At: p.At}
	case p.watching && p.Failure == nil:
		return Decision{Held: p.Held, At: p.At}
	}
	p.noteOverdue()
	if p.Failure != nil {
		return Decision{Phase: registry.ReleasePhase_RELEASE_REMOVING, Failure: p.Failure}
	}
	return Decision{Phase: registry.ReleasePhase_RELEASE_REMOVING, Unknown: p.unknown()}
}

// needsRemovedInstance reports whether an instance that is to be removed serves in place of others
// that a superseded release is still restarting: MinAvailable= has counted on it. If one of the
// others has failed, the rest may never have their turn, so they are not waited for.
func (r *Release) needsRemovedInstance() bool {
	worst, serving := map[unit.Name]State{}, map[unit.Name]bool{}
	for _, s := range r.Steps {
		for _, m := range s.Members {
			switch family := rolling.FamilyOf(m.Name); {
			case m.Want == nil && m.State == Healthy:
				serving[family] = true
			case m.Want != nil && m.Inherited:
				worst[family] = max(worst[family], m.State)
			}
		}
	}
	for family := range serving {
		if worst[family] == Busy {
			return true
		}
	}
	return false
}

// reach is how far a step is, together with all that it waits for.
type reach struct {
	healthy progress
	started progress // for steps that don't wait for health
	mixed   bool     // some copy of an updated unit does not serve the new version yet
}

func (r *Release) look(now time.Time, idle bool) *pass {
	p := &pass{Release: r, now: now, idle: idle, stuck: r.stuckAt(registry.ReleaseStage_STAGE_TAKEN), proven: map[unit.Name]bool{}}
	p.shaken = r.shakenServices()
	p.lastStart = r.latestStart(now)
	p.spared = r.sparedUnits(&p.Decision, now)
	reached := make([]reach, len(r.Steps))
	for i := range r.Steps {
		s, before, mixed := &r.Steps[i], passed, false
		for _, earlier := range s.After {
			mixed = mixed || reached[earlier].mixed
			if slices.Contains(s.AfterStart, earlier) {
				before = max(before, reached[earlier].started)
			} else {
				before = max(before, reached[earlier].healthy)
			}
		}
		reached[i] = p.advanceStep(s, reach{before, before, mixed})
		if p.listensLate(s) {
			reached[i] = reach{before, before, mixed}
		}
	}
	p.judgeFronts()
	return p
}

// advanceStep advances a step's units, and adds them to the reach of the earlier steps.
func (p *pass) advanceStep(s *Step, r reach) reach {
	hasTurn := r.healthy <= p.needs(s)
	p.hold(s, r, hasTurn)
	tried := slices.ContainsFunc(s.Members, func(m *Member) bool { return p.isUpdating(m) && m.Tried })
	for _, m := range s.Members {
		own := p.advance(s, m, hasTurn)
		p.seen[own] = true
		p.noteReplica(m, own)
		offered := p.offers(m, own, tried)
		if !hasTurn && !p.at(m, registry.ReleaseStage_STAGE_TAKEN) {
			offered = working // a later step that needs less must not overtake it
		}
		if own == working && offered > settling && p.hasRollout(m) {
			r.mixed = true
		}
		r.healthy = max(r.healthy, offered)
		if !p.runsNew(m) {
			r.started = max(r.started, offered)
		}
	}
	return r
}

// runsNew says that the release has started a unit that did not run before. It may need later steps
// to become healthy.
func (p *pass) runsNew(m *Member) bool {
	return p.at(m, registry.ReleaseStage_STAGE_TAKEN) && m.Record.Release.Watched && m.Started
}

// advance adds what has to be written about a unit, and returns how far it is. One that waits for
// its turn adds nothing to the steps that it waits for.
func (p *pass) advance(s *Step, m *Member, hasTurn bool) progress {
	action := Take
	switch {
	case p.spared[m.Name]:
		return working
	case m.Want == nil && (!s.StopsFirst || !m.exists() || p.foreign(m)):
		return passed
	case p.foreign(m):
		return p.fail(s, m, fmt.Sprintf("the name is taken by a unit that is not in the application %s", p.Set))
	case p.at(m, registry.ReleaseStage_STAGE_TAKEN):
		return p.judge(s, m)
	case m.Want != nil && m.Before != nil && !m.exists():
		return p.failOvertaken(m, "it was destroyed meanwhile")
	case m.Want != nil && p.replaced(m):
		return p.failOvertaken(m, m.Record.History[0].Who+" has replaced it meanwhile")
	case hasTurn && m.Want == nil:
		action = Stop
	case hasTurn:
	case m.exists():
		return passed
	case slices.ContainsFunc(s.After, func(earlier uint32) bool { return p.Steps[earlier].StopsFirst }):
		action = Reserve
	default:
		action = Prepare
	}
	p.Writes = append(p.Writes, Write{action, m, s})
	return working
}

// judge says how far a unit is that has its new record.
func (p *pass) judge(s *Step, m *Member) progress {
	if own, decided := p.judgeWork(s, m); decided {
		return own
	}
	u := m.Record
	switch {
	case u.Rollout.GetFailed() != "" && u.Rollout.Generation >= u.Release.Generation:
		return p.failRollout(m)
	case u.StoppedFor != "" && u.StoppedFor != p.Id: // an operation on its volumes will start it again; a rollback's has the release's ID
		return working
	case s.AwaitedJob && m.Want.Target == registry.Target_LAUNCHED:
		return p.judgeJob(s, m)
	case m.State == Stranded:
		return p.judgeStranded(m)
	case m.State == Done && registry.IsFinished(u):
		return passed
	case m.State == Unplaced && (u.Release.Watched || !m.Told || rolling.PhaseOf(u) == rolling.Forward):
		return p.judgeUnplaced(s, m)
	case !m.Told && rolling.PhaseOf(u) == rolling.Back && p.stuck[rolling.FamilyOf(m.Name)]:
		if m.State == Busy { // it may never have its turn in the superseded release's rollback
			return passed
		}
	case rolling.PhaseOf(u) == rolling.Forward, !m.Told, m.Want == nil && m.State == Busy:
		return working
	case u.Target != registry.Target_LAUNCHED:
		return p.judgeInstall(s, m)
	case !u.Release.Watched:
		return p.watchSettled(s, m)
	}
	return p.judgeStart(s, m)
}

// judgeInstall is for a unit that another one starts. Its next start must find the new version.
func (p *pass) judgeInstall(s *Step, m *Member) progress {
	switch {
	case m.Want == nil, m.Install < Busy:
		return passed
	case m.Install == Failing && p.over(m.Since, rolling.FailingTimeout):
		return p.fail(s, m, m.Why)
	}
	return working
}

// judgeStart is for a unit that was started without a rollout. Where the release replaces anything,
// the unit has to stay well as long as a new version does.
func (p *pass) judgeStart(s *Step, m *Member) progress {
	switch m.State {
	case Done:
		return passed
	case Failed:
		return p.fail(s, m, m.Why)
	case Failing:
		if p.over(m.Since, rolling.FailingTimeout) {
			return p.fail(s, m, m.Why)
		}
	case Healthy:
		if !p.over(m.Since, registry.DiesAtOnce) {
			if m.Confirmed {
				return settling
			}
			return working
		}
		return p.watchStart(m)
	}
	return working
}

// judgeJob is for a job that other units wait for: nothing but its success lets them begin.
func (p *pass) judgeJob(s *Step, m *Member) progress {
	limit := p.jobTimeout()
	switch {
	case m.Record.Target != registry.Target_LAUNCHED:
		return p.fail(s, m, fmt.Sprintf("%s stopped it", cmp.Or(m.Record.Who, "someone")))
	case m.State == Done:
		return passed
	case m.State == Unplaced:
		return p.judgeUnplaced(s, m)
	case m.State == Failed, m.State == Failing && p.over(m.Since, rolling.FailingTimeout):
		return p.fail(s, m, m.Why)
	case p.over(p.startOfJob(m), limit):
		return p.fail(s, m, fmt.Sprintf("it has not finished within %v (--job-timeout)", limit))
	}
	return working
}

func (p *pass) judgeUnplaced(s *Step, m *Member) progress {
	if !p.idle || !p.over(m.Since, rolling.FailingTimeout) {
		return unplaced
	}
	return p.fail(s, m, registry.ReasonNoMachine+m.Why)
}

// over reports whether a time has passed, and asks for another look when it will have.
func (p *pass) over(since time.Time, d time.Duration) bool {
	return p.hasCome(since.Add(d), p.now)
}

// fail notes a unit's failure. The release goes back, unless that would not help: the set was
// empty, or the unit was down before and the release is not to blame.
func (p *pass) fail(s *Step, m *Member, cause string) progress {
	optional := s.Optional && !p.foreign(m) && m.Record.GetRelease().GetWatched()
	unchanged := m.Before != nil && m.Want != nil && apps.Has(m.Before.Version, m.Want.Version)
	wasUnplaced := m.State == Unplaced && m.Told && rolling.PhaseOf(m.Record) == rolling.Forward // or it would have kept its machine
	p.note(&registry.ReleaseFailure{Unit: string(m.Name), Machine: string(m.Machine), Cause: cause, Unplaceable: m.State == Unplaced, UnixMs: p.now.UnixMilli()},
		!p.First && !optional && (s.AwaitedJob || p.foreign(m) || !unchanged && !wasUnplaced))
	if optional {
		return passed
	}
	// Removals go ahead in a failed release, so the units that replace them must start.
	if s.AwaitedJob || p.foreign(m) || s.AwaitedHealth && p.Removed == 0 {
		return blocked
	}
	return passed
}

// failOvertaken takes the release back from a unit whose later change must not be overwritten.
func (p *pass) failOvertaken(m *Member, cause string) progress {
	p.note(&registry.ReleaseFailure{Unit: string(m.Name), Cause: cause, UnixMs: p.now.UnixMilli()}, !p.First)
	return blocked
}

// failRollout notes that a unit's rollout has taken its new version back.
func (p *pass) failRollout(m *Member) progress {
	r := m.Record.Rollout
	p.note(&registry.ReleaseFailure{
		Unit: cmp.Or(r.Failure.GetUnit(), string(m.Name)), Hostname: r.Failure.GetHostname(), Cause: cmp.Or(r.Failure.GetCause(), r.Failed),
		Unplaceable: r.Failure.GetUnplaceable(), StandIn: r.Failure.GetStandIn(), Rollout: true, UnixMs: m.Record.ChangedUnixMs,
	}, !p.First)
	return passed
}

// note keeps the first failure, or the first that takes the release back.
func (p *pass) note(f *registry.ReleaseFailure, fatal bool) {
	if p.Failure == nil || fatal && !p.fatal {
		p.Failure, p.fatal = f, fatal
	}
}
