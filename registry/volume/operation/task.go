package operation

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
)

// Verb is what a task does.
type Verb string

// The verbs.
const (
	LockVolumes     Verb = "lock"
	CheckTarget     Verb = "check"
	CopyVolume      Verb = "copy"
	DiscardCopy     Verb = "discard"
	DownloadBackups Verb = "download"
	RestoreVolumes  Verb = "restore"
	RevertVolumes   Verb = "revert"
	BeginRelease    Verb = "release" // it records its own result, in the release's transaction
	FeedArchive     Verb = "feed"    // Plan doesn't give it: the client does
)

// Task is work outside the registry. It goes on for as long as Plan returns an equal one.
type Task struct {
	Verb    Verb // empty: there is none
	Machine string
	Part    int
	Dataset string
	Term    uint64
}

// Result is how far a task is, or how it has ended.
type Result struct {
	UnderWay bool
	Err      error
	Failing  time.Duration // since the first of the task's attempts that failed in a row

	Notes    []string
	Bytes    int64
	Size     int64
	Kept     string
	Stamp    string               // of the source that was copied
	Backups  []volumecalls.Backup // in the order of the part's
	Released []byte
}

// Timeout is how long a task is repeated whose machine counts as alive, but does not answer.
const Timeout = 20 * time.Second

// Record returns the transaction that stores a task's result.
func Record(p *status.Snapshot, o *registry.Operation, t Task, r Result) Step {
	k := newPlanner(p, o)
	if r.Err != nil {
		k.recordFailure(t, r)
		return k.result()
	}
	for _, text := range r.Notes {
		k.note(text)
	}
	part := k.Parts[t.Part]
	k.Waits, part.Bytes, part.SizeBytes = "", cmp.Or(r.Bytes, part.Bytes), cmp.Or(r.Size, part.SizeBytes)
	for i := range min(len(r.Backups), len(part.Backups)) {
		SetBackup(part.Backups[i], r.Backups[i])
	}
	switch t.Verb {
	case LockVolumes:
		k.Locks[t.Machine] = true
	case CheckTarget:
		k.Checked = true
	case FeedArchive:
		k.Heartbeats++
		part.Done = !r.UnderWay
	case CopyVolume:
		part.Done, part.Source = !r.UnderWay, r.Stamp
	case DiscardCopy:
		k.Spares = slices.DeleteFunc(k.Spares, func(s *registry.SpareReplica) bool { return s.Machine == t.Machine && s.Volume == part.Volumes[0] })
	case RestoreVolumes:
		part.Done, part.Term, part.Barrier, part.Kept = true, t.Term, 0, r.Kept
	case DownloadBackups:
		if !r.UnderWay {
			part.DownloadedOn = t.Machine
		}
	case RevertVolumes:
		part.Undone, part.Term, part.Barrier, part.Kept = true, t.Term, 0, r.Kept
	case BeginRelease:
		k.Switched, k.Released = true, r.Released
		for m := range k.Locks { // an undo must set them again
			k.Locks[m] = false
		}
	}
	return k.result()
}

func (k *planner) recordFailure(t Task, r Result) {
	exit := api.ProblemOf(r.Err).Exit
	unanswered := exit == api.ExitNoAnswer
	dispensable := t.Verb == LockVolumes && k.onlyStandsBy(t.Machine)
	switch {
	case dispensable && r.Failing >= Timeout:
		k.giveUpLock(t.Machine)
		k.note(k.unlockedNote(t.Machine) + r.Err.Error())
		k.Waits = ""
	case t.Verb == FeedArchive: // the archive can't be read twice
		k.Parts[0].Undone = !unanswered
		k.fail(exit, "%v", r.Err)
	case t.Verb == RevertVolumes && !unanswered:
		k.Waits = r.Err.Error()
		k.returnToFormerPrimary(k.Parts[t.Part])
	case k.Phase >= Undo, dispensable, unanswered && r.Failing < Timeout:
		k.Waits = r.Err.Error()
	default:
		k.fail(exit, "%v", r.Err)
	}
}
