package operation

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
)

// FeedWait is how long an import's units stay stopped without a sign of its archive.
const FeedWait = 15 * time.Second

// awaitArchive waits while the client sends the archive through any control machine.
func (k *planner) awaitArchive() {
	switch part := k.Parts[0]; {
	case k.dataset(part).GetTerm().GetCount() != part.Term:
		k.fail(api.ExitFailed, "the volume began to leave %s during the import", k.called(part.Machine))
	case !part.Done && k.was.Phase == Act && k.elapsed.Idle > FeedWait:
		k.fail(api.ExitNoAnswer, "the client that sends the archive is gone")
	case part.Done && k.replicated(part):
		k.enter(Start)
	}
}

func (k *planner) restore() {
	for i, part := range k.Parts {
		if k.dataset(part).Dataset == nil {
			k.fail(api.ExitFailed, "volume %s no longer exists", part.Volumes[0])
			return
		}
		if !k.onPrimary(i, RestoreVolumes, part.Done) {
			return
		}
	}
	if k.BackTo == 0 {
		k.enter(Start)
		return
	}
	for _, name := range k.Stop { // it would get the earlier data as soon as the locks end
		if _, running := k.progress(name); running {
			k.wait("%s has not stopped", name)
			return
		}
	}
	k.step.Task = Task{Verb: BeginRelease}
}

// revert asks about every part: a restore may have been made although its answer was lost.
func (k *planner) revert() {
	if k.Released != nil && (!k.lockCopies() || !k.stopUnits()) {
		return
	}
	for i, part := range k.Parts {
		if k.dataset(part).Dataset != nil && !k.onPrimary(i, RevertVolumes, part.Undone) {
			return
		}
	}
	k.enter(Start)
}

// returnToFormerPrimary moves a dataset back, once, if its new primary can't undo the restore. The
// snapshot from before the restore reaches a standby later than the restored data.
func (k *planner) returnToFormerPrimary(part *registry.OperationPart) {
	d := k.dataset(part)
	canReturn := slices.Contains(d.GetStandbys(), part.Machine) && k.reachable(part.Machine) && !d.InElection()
	if canReturn && !part.AskedBack {
		part.AskedBack = true
		k.note(k.askedBackNote(part))
		k.askPrimary(part, part.Machine)
	}
}

// onPrimary returns true once a task's result is on the primary and the standbys. The primary of a
// later term may lack it, and so gets the task again.
func (k *planner) onPrimary(i int, verb Verb, done bool) bool {
	part := k.Parts[i]
	d := k.dataset(part)
	switch {
	case done && part.Term == d.Term.GetCount():
		unchanged := verb == RevertVolumes && part.Kept == ""
		return unchanged || k.replicated(part)
	case d.Phase != registry.DatasetPhase_DATASET_SERVING || !k.reachable(d.Primary):
		k.wait("volume %s has no primary that answers", part.Volumes[0])
	default:
		k.step.Task = Task{Verb: verb, Machine: d.Primary, Part: i, Dataset: d.Name, Term: d.Term.GetCount()}
	}
	return false
}

// replicated returns true once no failover can bring back the state before, or the units have
// waited long enough for that: a large volume may take hours, and to undo it would take as long.
// A failover then needs an operator until the standbys have caught up.
func (k *planner) replicated(part *registry.OperationPart) bool {
	d := k.dataset(part)
	givenUp := &part.SyncGivenUp
	if k.Phase == Undo {
		givenUp = &part.UndoSyncGivenUp
	}
	waits := "the standbys of volume " + part.Volumes[0] + " are catching up"
	switch {
	case len(d.GetStandbys()) == 0:
		return true
	case *givenUp: // since then, a later primary may have repeated the task
		k.skipBarrier(part)
		return true
	case part.Barrier == 0 || part.Barrier > d.BarrierAsked:
		part.Barrier = d.NextBarrier()
		d.BarrierAsked = part.Barrier
		k.putDataset(d)
	case d.BarrierPassed >= part.Barrier:
		return true
	case k.Waits == waits && k.exceeds(k.elapsed.Idle):
		*givenUp = true
		k.skipBarrier(part)
		k.note(lateNote(part, k.Phase))
		return true
	}
	k.Waits = waits
	return false
}

// skipBarrier records that the operation goes on without a part's barrier, and asks for one if there is none.
func (k *planner) skipBarrier(part *registry.OperationPart) {
	d := k.dataset(part)
	if part.Barrier == 0 || part.Barrier > d.BarrierAsked {
		part.Barrier = d.NextBarrier()
		d.BarrierAsked = part.Barrier
	}
	if part.Barrier > d.BarrierSkipped {
		d.BarrierSkipped = part.Barrier
		k.putDataset(d)
	}
}

// release is the rollback's release, which has the operation's ID; nil: it is no longer kept.
func (k *planner) release() *registry.Release {
	all := registry.Lookup[registry.Set](k.p.View, registry.SetKey(k.Set)).GetReleases()
	if i := slices.IndexFunc(all, func(r *registry.Release) bool { return r.Id == k.Id }); i >= 0 {
		return all[i]
	}
	return nil
}

// followRelease gives the units their later data back if the release gives them their later version back.
func (k *planner) followRelease() {
	switch r := k.release(); {
	case apps.UnderWay(r):
	case r.GetPhase() == registry.ReleasePhase_RELEASE_ROLLED_BACK:
		k.Switched = false
		k.fail(api.ExitWentBack, "release %d has failed: %s", r.Number, cmp.Or(r.Failure.GetCause(), "see clusterctl history --set "+k.Set))
	default:
		k.enter(Start)
	}
}
