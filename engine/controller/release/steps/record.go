package steps

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// Files answers questions about unit files, by their hashes.
type Files interface {
	// Alike reports whether a unit can change from one text to the other without a restart.
	Alike(a, b string) bool
	// MayMove reports whether the second text asks for other machines than the first.
	MayMove(name unit.Name, a, b string) bool
	IsJob(name unit.Name, file string) bool
	// Remains reports whether it would be a job, but for RemainAfterExit=.
	Remains(name unit.Name, file string) bool
	// Arguments are its [unit.File.ArgumentSecrets].
	Arguments(name unit.Name, file string) []string
}

// HasNewArguments reports whether a unit's commands get other values than with earlier revisions of secrets.
func HasNewArguments(files Files, name unit.Name, u *registry.Unit, earlier map[string]uint64) bool {
	differs := func(secret string) bool { return u.GetSecrets()[secret] != earlier[secret] }
	return !maps.Equal(u.GetSecrets(), earlier) && slices.ContainsFunc(files.Arguments(name, u.GetFile()), differs)
}

// Record returns a unit's record after a write. generation is that of the unit's next change.
func Record(r *Release, w Write, files Files, generation uint64, now time.Time) *registry.Unit {
	c := change{Release: r, Write: w, files: files, generation: generation, now: now}
	var next *registry.Unit
	mark := &registry.ReleaseMark{Id: r.Id, Stage: registry.ReleaseStage_STAGE_TAKEN}
	switch w.Action {
	case Prepare:
		next, mark.Stage = c.to(withTarget(w.Want, min(w.Want.Target, registry.Target_LOADED))), registry.ReleaseStage_STAGE_PREPARED
	case Reserve:
		next, mark.Stage = c.to(withTarget(w.Want, registry.Target_INACTIVE)), registry.ReleaseStage_STAGE_PREPARED
	case Take:
		next = c.to(w.Want)
		wasDown := w.Again || w.Before.GetTarget() != registry.Target_LAUNCHED || w.Record.GetTarget() != registry.Target_LAUNCHED ||
			w.Inherited && w.Record.Release.GetWatched() // the superseded release has not finished judging it
		// If the previous version fails too, the other copies never have their turn.
		goingBack := rolling.PhaseOf(w.Record) == rolling.Back && w.State >= Busy
		mark.Watched = (wasDown || goingBack) && rolling.PhaseOf(next) != rolling.Forward
		mark.Work = c.firstWork(next)
		mark.StopSnapshot = c.wantsStopSnapshot(next)
		if w.Step != nil {
			mark.Retries = w.Step.GetRetries()
		}
		if w.Step != nil && rolling.PhaseOf(next) == rolling.Forward {
			next.Rollout.Database = w.Step.GetDatabase()
		}
	case Track:
		return c.tracked()
	case Stop:
		next = c.to(withTarget(apps.StateOf(w.Record), registry.Target_INACTIVE))
		mark.StopSnapshot = c.wantsStopSnapshot(next)
	case Remove:
		next = c.destroyed()
	case Undo:
		next, mark.Stage = c.undone(), registry.ReleaseStage_STAGE_UNDONE
		mark.PlacedBefore = w.Before.GetPlaced()
		mark.Work = c.abandonWork(next)
	}
	mark.Generation, next.Release = next.Generation, mark
	return next
}

// change is a write with all that its record depends on.
type change struct {
	*Release
	Write
	files      Files
	generation uint64
	now        time.Time
}

func withTarget(s *registry.UnitState, target registry.Target) *registry.UnitState {
	s = proto.CloneOf(s)
	s.Target = target
	return s
}

// begin returns a copy of the record, under the next generation.
func (c change) begin() *registry.Unit {
	next := &registry.Unit{}
	if c.Record != nil {
		next = proto.CloneOf(c.Record)
	}
	next.Generation, next.Wish, next.Rollout = c.generation, nil, nil
	next.Who, next.Why, next.ChangedUnixMs = c.Who, c.Release.Why, c.now.UnixMilli()
	if c.Action == Undo {
		next.Who, next.Why = rolling.Engine, c.failure()
	}
	if c.sparesRun() {
		registry.SpareRun(c.Record, next, false)
	}
	return next
}

// sparesRun reports whether the change lets a job's run finish. A release changes a job that a release
// has started only after it has waited for that run as long as it should.
func (c change) sparesRun() bool {
	isRunOfRelease := apps.IsStartedByRelease(c.Record) && registry.RunGeneration(c.Record) == c.Record.Release.Generation
	isJob := isRunOfRelease && c.files.IsJob(c.Name, c.Record.File)
	return !c.Interrupts && !isJob
}

// hasSparedRun reports whether the release has let the run that it found go on, and has started no other.
func (c change) hasSparedRun() bool {
	startedNone := c.Want.GetFinished() || registry.RunGeneration(c.Record) < c.Record.GetRelease().GetGeneration()
	return startedNone && !c.Interrupts && c.BackTo == 0
}

// failure says why the release has gone back.
func (c change) failure() string {
	return fmt.Sprintf("release %d of %s failed: %s: %s", c.Number, c.Set, c.Failure.GetUnit(), c.Failure.GetCause())
}

func (c change) destroyed() *registry.Unit {
	next := c.begin()
	next.Target = registry.Target_GONE
	return next
}

// to returns the record with a state. A unit that has it already keeps its generation.
func (c change) to(state *registry.UnitState) *registry.Unit {
	old, has := c.Record, apps.StateOf(c.Record)
	version := proto.CloneOf(state.Version)
	if c.Action == Take {
		c.keepSecrets(version, c.Before)
	}
	same, again := has != nil && apps.Has(has.Version, version), c.Action == Take && c.Again
	if same && has.Target == state.Target && !again {
		next := proto.CloneOf(old)
		next.Set = state.Set
		next.ConfirmsByDefault = next.ConfirmsByDefault || state.ConfirmsByDefault
		return next
	}
	next, alike := c.begin(), has != nil && c.files.Alike(old.File, version.File)
	next.Target, next.Set = state.Target, state.Set
	next.ConfirmsByDefault = next.ConfirmsByDefault || state.ConfirmsByDefault
	if !same {
		if alike && len(version.Images) == 0 {
			version.Images = has.Version.Images
		}
		version.Who, version.Why, version.SubmittedUnixMs = next.Who, next.Why, next.ChangedUnixMs
		if registry.AddVersion(next, version); has != nil {
			next.History[1].Unsettled = registry.Unsettled(old)
			next.History[1].Rejected = c.Action == Take && c.BackTo != 0
		}
		if c.State == Healthy && !c.Unchecked {
			registry.MarkSettled(old, next)
		}
	}
	if state.ClosesByDefault {
		registry.CloseByDefault(old, next)
	}
	if alike && !maps.Equal(registry.Pinned(old), registry.Pinned(next)) && next.Target == registry.Target_LAUNCHED {
		next.RestartGeneration = next.Generation // machines only notice a change of the text
	}
	if old.GetTarget() == registry.Target_GONE {
		next.RestartGeneration = next.Generation // it may still wait for its turn to stop
	}
	staysLoaded := next.Target != registry.Target_LAUNCHED || state.Finished
	if c.Interrupts && has != nil && staysLoaded {
		next.RestartGeneration = next.Generation // new secrets alone would not end a timer's run
	}
	if again && c.NeverFinishes && hasLostWork(old) {
		next.RestartGeneration = next.Generation // it may still be active
	}
	if again && c.Crashed && !c.Serves {
		next.RestartGeneration = next.Generation // after a mere start, its earlier crashes would still count
	}
	// A job runs again for a new text, image or argument, or when it is asked to, but not for other secrets.
	isSameCommand := alike && !HasNewArguments(c.files, c.Name, next, old.GetSecrets())
	isSameRun := isSameCommand && !again && maps.Equal(registry.Pinned(old), registry.Pinned(next))
	if isSameRun && c.sparesRun() {
		registry.SpareRun(old, next, true)
	}
	if state.Finished {
		next.Finished, next.Failure = next.Generation, state.Failure
	} else if registry.IsFinished(old) && isSameRun {
		next.Finished = next.Generation
	}
	next.Rollout = registry.NewRollout(old, next, func() bool {
		if rolling.PhaseOf(old) == rolling.Back && !c.Told {
			return true // a copy still has the version that was taken back
		}
		return !alike || !registry.SameExtras(old, next) || old.File != next.File && c.files.MayMove(c.Name, old.File, next.File)
	})
	return next
}

// changedByOthers reports whether the unit's last change came after the release began, and not from a release.
func (c change) changedByOthers() bool {
	return c.exists() && c.Record.ChangedUnixMs >= c.SubmittedUnixMs && c.Record.Generation != c.Record.Release.GetGeneration()
}

// keepSecrets gives a version the revisions that the unit got while the release was under way, when
// a secret was set or taken back. known is the state in which the release last knew the unit.
func (c change) keepSecrets(v *registry.UnitVersion, known *registry.UnitState) {
	for name := range v.Secrets {
		if has := c.Record.GetSecrets()[name]; has != 0 && has != known.GetVersion().GetSecrets()[name] && c.changedByOthers() {
			v.Secrets[name] = has
		}
	}
}

// undone returns the record with what the unit had before the release. A job that has run is not
// undone, and its previous version doesn't run either.
func (c change) undone() *registry.Unit {
	if c.Before == nil {
		return c.destroyed()
	}
	old, before := c.Record, proto.CloneOf(c.Before)
	c.keepSecrets(before.Version, c.Want)
	if c.changedByOthers() && old.Target < min(before.Target, c.Want.GetTarget()) {
		before.Target = old.Target // an operator has stopped it since
	}
	restored := apps.Has(apps.StateOf(old).Version, before.Version)
	if !restored && !before.Finished && before.Target == registry.Target_LAUNCHED && c.files.IsJob(c.Name, before.Version.File) {
		before.Finished = true
		if !c.hasSparedRun() {
			before.Failure = "its run was interrupted by a release that failed"
		}
	}
	next := c.to(before)
	if !restored {
		next.History[1].Failed = next.Why
	}
	// Copies go back one after the other, and are not watched. A superseded release may have begun that
	// as an update, which could fail and bring its version back.
	if versions := registry.Versions(next); rolling.PhaseOf(next) == rolling.Forward && len(versions) > 1 {
		f := c.Failure
		next.Rollout = &registry.Rollout{Generation: next.Generation - 1, Failed: c.failure(), Number: versions[1].Number,
			Failure: &registry.RolloutFailure{Unit: f.GetUnit(), Hostname: f.GetHostname(), Cause: f.GetCause(), Unplaceable: f.GetUnplaceable(), StandIn: f.GetStandIn()}}
	}
	return next
}
