package releaser

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// queued is what a release has asked for before it waited.
type queued struct {
	*registry.ReleaseTurn
	states  map[unit.Name]*registry.UnitState // of the requested units
	removes []unit.Name                       // that its author has seen
	inUse   map[string]uint64                 // the newest revision of each secret among the set's present units
}

// ErrNotDue says that a release no longer waits for its turn.
var ErrNotDue = errors.New("the release has begun or was canceled meanwhile")

// replan is plan for the waiting release whose turn has come.
func (h Releaser) replan(ctx context.Context, author control.Caller, set, id string) (plan, error) {
	d, err := h.newDraft(ctx, Request{Set: set, Caller: author})
	if err != nil {
		return plan{}, err
	}
	due := apps.Due(d.record)
	if due.GetId() != id {
		return plan{}, ErrNotDue
	}
	if err := d.checkStillWanted(due); err != nil {
		return plan{}, err
	}
	content, err := apps.Content(d.snapshot.View, due)
	if err != nil {
		return plan{}, err
	}
	d.release = &registry.Release{
		Id: id, Who: due.Who, Why: due.Why, SubmittedUnixMs: h.Now().UnixMilli(), QueuedUnixMs: due.QueuedUnixMs,
		Images: due.Images, ComposeFile: due.ComposeFile, JobTimeoutMs: due.JobTimeoutMs, Origin: due.Origin,
		AllowsStatusChange: due.AllowsStatusChange,
	}
	d.ReleaseRequest = api.ReleaseRequest{
		Why: due.Why, ComposeFile: due.ComposeFile, LeftOut: due.Turn.GetLeftOut(),
		AllowUnknown: due.Turn.GetAllowUnknown(), NeedsSnapshot: due.Turn.GetNeedsSnapshot(),
	}
	d.readQueued(due.Turn, content)
	return h.planDraft(ctx, d, false)
}

// checkStillWanted refuses a release that later events have overtaken.
func (d *draft) checkStillWanted(due *registry.Release) error {
	author := registry.Lookup[registry.Operator](d.snapshot.View, registry.OperatorKey(due.Who))
	switch {
	case due.Turn.GetEpoch() != epochOf(d.snapshot.View):
		return errors.New("the cluster was restored or recovered while it waited; apply the directory again")
	case apps.Latest(d.record).GetNumber() >= due.Number:
		return errors.New("a later release has begun; apply the directory again")
	case !due.Turn.GetLocal() && author.LastRevocationUnixMs() >= due.QueuedUnixMs:
		return fmt.Errorf("the certificate of %s was revoked while it waited", due.Who)
	}
	return nil
}

// readQueued fills in the units that the release's author would ask for now.
func (d *draft) readQueued(turn *registry.ReleaseTurn, content *registry.ReleaseContent) {
	q := &queued{ReleaseTurn: turn, states: map[unit.Name]*registry.UnitState{}, inUse: map[string]uint64{}}
	for name, u := range apps.Units(content) {
		has := apps.StateOf(d.unit(name))
		follows := u.Want.GetSet() != d.Set
		switch {
		case u.Want == nil:
			q.removes = append(q.removes, name)
		case !u.Touched:
			d.Units = append(d.Units, api.ReleaseUnit{Name: name, Keep: true})
		case follows && (has == nil || has.Set != u.Want.Set): // it no longer takes its template's text
		default:
			wanted := api.ReleaseUnit{Name: name, File: unit.Hash(u.Want.Version.GetFile()), Follows: follows}
			wanted.Start = u.Want.Target == registry.Target_LAUNCHED
			wanted.Again = wanted.Start && (u.Again || d.isDown(name))
			d.Units = append(d.Units, wanted)
			q.states[name] = u.Want
		}
	}
	d.Units = append(d.Units, laterInstances(d.snapshot, q.states)...)
	if turn.GetKeepsOthers() {
		d.keepOthers(q.removes)
	}
	for _, name := range d.snapshot.Apps.Units(d.Set) {
		for secret, revision := range d.unit(name).GetSecrets() {
			q.inUse[secret] = max(q.inUse[secret], revision)
		}
	}
	d.queued = q
}

// pinAsQueued gives a unit the secrets and images that were current at the release's request. The
// present ones may belong to a release further back in the queue.
func (d *draft) pinAsQueued(w apps.Wanted) {
	asked := d.queued.states[w.Name].GetVersion()
	v := w.State.Version
	v.Secrets = maps.Clone(v.Secrets)
	for secret, revision := range asked.GetSecrets() {
		revision = max(revision, d.queued.inUse[secret]) // secret set has passed a newer one on
		if _, kept := d.snapshot.View.Get(registry.SealedKey(secret, revision)); kept && revision < v.Secrets[secret] {
			v.Secrets[secret] = revision
		}
	}
	v.Images = maps.Clone(v.Images)
	for _, image := range w.Pushed {
		digest := asked.GetImages()[image]
		failed := d.snapshot.Images.FailedPull(d.snapshot.Images.PulledTag(d.Set, image))
		if digest != "" && digest != failed.GetDigest() && v.Images != nil {
			v.Images[image] = digest
		}
	}
}

// checkShown refuses a plan that removes or unprotects more than the one that its author has seen.
func (q *queued) checkShown(removes []unit.Name, losses map[uint64]string) error {
	for _, shown := range q.GetShownLosses() {
		delete(losses, shown)
	}
	more := slices.Compact(slices.Sorted(maps.Values(losses)))
	shown := nameSet(q.removes)
	removes = slices.DeleteFunc(removes, func(name unit.Name) bool { return shown[name] })
	if len(removes) > 0 {
		more = slices.Insert(more, 0, "it removes "+phrase.SomeOf(removes))
	}
	if len(more) == 0 {
		return nil
	}
	return api.ChangedSince.Errorf("its plan now does more than the one shown: %s; nothing was changed; run the command again to see the new plan",
		strings.Join(more[:min(len(more), notesMax)], "; "))
}

// notesMax is how many notes the record of a release keeps.
const notesMax = 5

// recordNotes stores the notes about the snapshot of a release that has waited: no call returns them.
func (p plan) recordNotes(notes []string) {
	if len(notes) == 0 || len(p.Set) == 0 || p.Release.QueuedUnixMs == 0 {
		return
	}
	record, err := registry.Decode[registry.Set](registry.Record{Value: p.Set[0].Value})
	if err != nil {
		panic(fmt.Sprintf("releases: read the proposal for release %d: %v", p.Release.Number, err))
	}
	for _, r := range record.Releases {
		if r.Id != p.Release.Id {
			continue
		}
		for _, note := range notes[:min(len(notes), notesMax)] {
			r.Notes = append(r.Notes, calls.ClipReason(note))
		}
	}
	p.Set[0].Value = registry.Encode(record)
}
