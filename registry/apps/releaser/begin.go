package releaser

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// plan is a release that has passed all checks.
type plan struct {
	apps.Proposal
	apply.Checked
	led bool // the cluster has a leader

	needsSnapshot bool // as in its request
}

// carryOut writes a plan, and makes it again if the registry has changed meanwhile.
func (h Releaser) carryOut(
	ctx context.Context, caller control.Caller, set string, makePlan func() (plan, error),
) (Result, error) {
	var notes []string
	snapshotted := false
	for try := 1; ; try++ {
		p, err := makePlan()
		if err != nil {
			return Result{}, err
		}
		if len(p.Set) > 0 && !p.waits() && !snapshotted { // without a record, it joins a release under way
			needsSnapshot := p.needsSnapshot && p.mayMigrate()
			release := Snapshots{Set: set, ID: p.Release.Id, Volumes: p.Volumes, NeedsSnapshot: needsSnapshot}
			if notes, err = h.TakeSnapshots(ctx, caller, release); err != nil {
				return Result{}, err
			}
			snapshotted = true
		}
		p.Notes = append(p.Notes, notes...)
		p.recordNotes(notes)
		if err = h.commitFor(ctx, caller, set, p); err == nil {
			h.awaitNewUnits(ctx, p)
			return p.result(set, h.Mask(caller)), nil
		}
		if registry.Unanswered(err) {
			return Result{}, fmt.Errorf("application %s: %w; it is not known whether the release has begun; it is safe to run the same command again", set, err)
		}
		if !errors.Is(err, registry.ErrPrecondition) || !control.MayRetry(ctx, try) {
			return Result{}, fmt.Errorf("application %s: %w; nothing was changed, try again", set, err)
		}
	}
}

// newUnitsWait is the longest wait of awaitNewUnits.
const newUnitsWait = 2 * time.Second

// awaitNewUnits gives the engine a moment to create a release's new units, which it does first: the
// caller's next command may name them.
func (h Releaser) awaitNewUnits(ctx context.Context, p plan) {
	if p.waits() {
		return
	}
	deadline := time.Now().Add(newUnitsWait)
	for name, u := range apps.Units(p.Content) {
		if u.Before == nil && u.Want != nil && p.led && !h.Await(ctx, registry.UnitKey(name), true, time.Until(deadline)) {
			return
		}
	}
}

func (h Releaser) commit(ctx context.Context, p plan) error {
	if len(p.Set) == 0 {
		return nil
	}
	all := slices.Concat(p.Texts, p.Files)
	preconditions := map[string]registry.Precondition{p.Precondition.Key: p.Precondition}
	for _, c := range p.Claims {
		all, preconditions[c.Key] = append(all, c.Op), c.Precondition
	}
	for ops := range registry.Batches(append(all, p.Set...)) { // most releases need only one
		var own []registry.Precondition
		for _, op := range ops {
			if g, guarded := preconditions[op.Key]; guarded {
				own = append(own, g)
			}
		}
		if _, err := p.Rise.Commit(ctx, h.Commit, own, ops); err != nil {
			return err
		}
	}
	return nil
}

// result describes the release that has begun or waits. seen may be nil.
func (p plan) result(set string, seen *visibility.Scope) Result {
	out := &api.Released{Release: Describe(set, p.Release, seen), Changes: []unit.Name{}, Notes: p.Notes}
	out.Tightens = p.Tightens()
	var changes []api.Change
	for name, u := range apps.Units(p.Content) {
		change := api.Change{Name: name}
		switch {
		case !u.Touched, seen != nil && len(p.Set) == 0 && seen.Hides(name): // a joined release may be an operator's
			continue
		case u.Want == nil:
			out.Removes, change.Target = append(out.Removes, name), api.TargetGone
		default:
			out.Changes = append(out.Changes, name)
			if u.Again || u.Want.Target != u.Before.GetTarget() {
				change.Target = status.TargetWords[u.Want.Target]
			}
			if u.Want.Version.File != u.Before.GetVersion().GetFile() {
				change.File = unit.Hash(u.Want.Version.File)
			}
		}
		changes = append(changes, change)
	}
	return Result{Released: out, Changes: changes, Joins: len(p.Set) == 0}
}

// fileNameMax is the limit of file systems.
const fileNameMax = 255

// checkRequest refuses what is wrong regardless of what the registry holds.
func checkRequest(set string, in api.ReleaseRequest) error {
	switch {
	case in.JobTimeout < 0 || len(in.Units) == 0 == (in.BackTo == 0):
		return api.BadRequest("application %s: give either units or the release to go back to, and no negative time limit", set)
	case in.JobTimeout > api.JobTimeoutDaysMax*24*time.Hour:
		return api.BadRequest("application %s: the time limit for jobs is %s; give at most %d days", set, in.JobTimeout, api.JobTimeoutDaysMax)
	case len(in.ComposeFile) > fileNameMax:
		return api.BadRequest("application %s: the name of the compose file has more than %d bytes; give it without its directory", set, fileNameMax)
	case in.Origin != nil && in.Origin.Size() > api.SetOriginSizeMax:
		return api.BadRequest("application %s: its origin has more than %d KiB; leave it out", set, api.SetOriginSizeMax>>10)
	case calls.ImagesSize(in.Images) > api.ReleaseImagesSizeMax:
		return api.BadRequest("application %s: the replaced images have more than %d KiB together; write them into the unit files", set, api.ReleaseImagesSizeMax>>10)
	}
	return nil
}

// draft is a request for a release, completed from the registry.
type draft struct {
	Request
	snapshot *status.Snapshot
	record   *registry.Set // nil: there is none, or it can't be read
	release  *registry.Release
	waits    bool // it goes into the queue

	earlier map[unit.Name]*registry.UnitState // of a rollback: the states to restore
	queued  *queued                           // nil unless it comes from the queue
}

// plan makes every check of a release, and works out its records.
func (h Releaser) plan(ctx context.Context, request Request, id string, dry bool) (plan, error) {
	set := request.Set
	in := request.ReleaseRequest
	if err := checkRequest(set, in); err != nil {
		return plan{}, err
	}
	d, err := h.newDraft(ctx, request)
	if err != nil {
		return plan{}, err
	}
	d.release = &registry.Release{
		Id: id, Who: d.Caller.Author(), Why: calls.ClipReason(in.Why), SubmittedUnixMs: h.Now().UnixMilli(),
		Images: in.Images, ComposeFile: in.ComposeFile, BackTo: in.BackTo, Origin: storedOrigin(in.Origin),
		JobTimeoutMs: cmp.Or(in.JobTimeout, api.JobTimeout).Milliseconds(), Interrupts: in.Interrupt,
		AllowsStatusChange: in.AllowStatusChange,
	}
	if in.BackTo != 0 {
		d.Units, d.earlier, err = restored(d.snapshot, set, d.release)
		if err != nil {
			return plan{}, err
		}
		keepStopped(d.snapshot, d.Caller.Operation, d.Units, d.earlier)
	} else if in.Shown != nil && in.Shown.KeepsOthers {
		d.keepOthers(in.Shown.Removes)
	}
	d.waits = d.mustWait()
	return h.planDraft(ctx, d, dry)
}

func (h Releaser) newDraft(ctx context.Context, request Request) (*draft, error) {
	set := request.Set
	snapshot, err := h.Fresh(ctx)
	if err != nil {
		return nil, fmt.Errorf("application %s: %w; nothing was changed, try again", set, err)
	}
	if err := CheckNoPurge(snapshot.View, set); err != nil {
		return nil, err
	}
	record := registry.Lookup[registry.Set](snapshot.View, registry.SetKey(set))
	return &draft{Request: request, snapshot: snapshot, record: record}, nil
}

func (h Releaser) planDraft(ctx context.Context, d *draft, dry bool) (p plan, err error) {
	snapshot := d.snapshot
	set := d.Set
	request := applyOf(snapshot, set, d.ReleaseRequest)
	if dry && d.AwaitTurn != nil { // a short request may remove or bring back many units
		if err := d.AwaitTurn(len(request.Changes), 0); err != nil {
			return p, err
		}
	}
	if d.BackTo == 0 && (d.Caller.Operates() || d.queued != nil) {
		addStored(snapshot, &request)
	}
	mode := apply.CheckMode{Dry: dry, Waits: d.waits, DroppedGuards: d.DroppedGuards}
	mode.Restores = d.BackTo != 0
	p.Checked, err = h.Check(ctx, d.Caller, d.Consent, snapshot, request, mode)
	if err != nil {
		return p, err
	}
	if err := checkNetworks(snapshot, d.Caller, set, request.Changes); err != nil {
		return p, err
	}
	p.Notes = append(p.Notes, undeclared(snapshot.View, d.ReleaseRequest, p.Routes)...)
	p.led = snapshot.Leader != ""
	p.needsSnapshot = d.NeedsSnapshot
	proposed := apps.Request{Set: set, Release: d.release, Text: p.Text, Interrupt: d.Interrupt}
	proposed.Units, err = p.wanted(d, d.Caller)
	if err != nil {
		return p, err
	}
	proposed.ShortNames, proposed.ClosedNames, err = p.reserveNames(snapshot, d.Caller, set, d.ReleaseRequest)
	if err != nil {
		return p, err
	}
	err = p.propose(d, d.Caller, proposed, removals(request.Changes))
	if errors.Is(err, registry.ErrUnreadable) {
		err = Unreadable(set, err)
	}
	if err != nil || len(p.Set) == 0 { // to join a release changes nothing
		return p, err
	}
	if !d.isLimitedToShown() {
		err = checkBasis(snapshot, set, d.Basis, request.Changes)
	}
	if err != nil || dry {
		return p, err
	}
	return p, d.checkConsent(p.Unprotects())
}

// wanted returns the states that the release gives to its units.
func (p *plan) wanted(d *draft, caller control.Caller) ([]apps.Wanted, error) {
	wanted := make([]apps.Wanted, len(d.Units))
	versions := map[unit.Name]*registry.UnitVersion{}
	for i, u := range d.Units {
		state := apps.StateOf(p.Units[u.Name])
		if state == nil || u.File == "" {
			return nil, api.BadRequest("%s: give the hash of its file", u.Name)
		}
		state.Finished = false
		state.Failure = ""
		if !u.Start {
			// If an operator has run a timer's job by hand, it is launched. Its new version waits for the timer.
			state.Finished = !u.Follows && state.Target == registry.Target_LAUNCHED && p.isJob(u)
			state.Target = registry.Target_TARGET_UNSPECIFIED
		}
		if was := d.earlier[u.Name]; was != nil {
			p.restore(d.snapshot, u.Name, state, was)
			versions[u.Name] = state.Version
		}
		again := u.Start && u.Again || d.Interrupt && awaitsRun(d.snapshot, u.Name)
		wanted[i] = apps.Wanted{Name: u.Name, State: state, Again: again, Pushed: p.Pushed[u.Name]}
		if d.queued != nil {
			d.pinAsQueued(wanted[i])
		}
	}
	return wanted, p.CheckRestored(d.snapshot, caller, versions)
}

func (p *plan) isJob(u api.ReleaseUnit) bool {
	return deploy.NewFile(u.Name, "", p.Text(u.File)).Runs().IsJob()
}

// awaitsRun reports whether an earlier change of a unit still waits for the end of a run.
func awaitsRun(snapshot *status.Snapshot, name unit.Name) bool {
	u, _ := unitstatus.Of(snapshot).Get(name)
	return deploy.AwaitsRun(u)
}

// applyOf returns the changes that would have the release's result at once.
func applyOf(p *status.Snapshot, set string, in api.ReleaseRequest) api.Apply {
	a := api.Apply{Files: map[unit.Hash][]byte{}, Why: in.Why, AllowUnknown: in.AllowUnknown, AssumeSecrets: in.AssumeSecrets}
	maps.Copy(a.Files, in.Files)
	named := make(map[unit.Name]bool, len(in.Units))
	for _, u := range in.Units {
		has := registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.Name))
		change := api.Change{Name: u.Name, File: u.File, Replace: true, NewSecrets: !u.Keep, NewImages: in.BackTo == 0 && !u.Keep}
		if !u.Follows || apps.StateOf(has) == nil {
			change.Set = set
		}
		if u.Start && (u.Again || has.GetTarget() != registry.Target_LAUNCHED) {
			change.Target = api.TargetLaunched
		}
		a.Changes, named[u.Name] = append(a.Changes, change), true
	}
	for _, name := range p.Apps.Units(set) {
		if !named[name] {
			a.Changes = append(a.Changes, api.Change{Name: name, Target: api.TargetGone})
		}
	}
	return a
}

// addStored adds the new texts that an earlier request has stored, so that they are checked like
// those that are sent.
func addStored(p *status.Snapshot, a *api.Apply) {
	for _, c := range a.Changes {
		if c.File == "" || a.Files[c.File] != nil || registry.Lookup[registry.Unit](p.View, registry.UnitKey(c.Name)).GetFile() == string(c.File) {
			continue
		}
		for _, h := range append(bundle.Stored(p.View.File(c.File)), c.File) {
			if content := p.View.File(h); content != nil {
				a.Files[h] = content
			}
		}
	}
}

// checkBasis refuses a plan that was made from another state than the present one.
func checkBasis(p *status.Snapshot, set, basis string, changes []api.Change) error {
	if basis == "" {
		return nil
	}
	generations, last := map[unit.Name]uint64{}, &registry.Unit{}
	for _, change := range changes {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(change.Name))
		if u != nil && u.Target != registry.Target_GONE {
			if generations[change.Name] = u.Generation; u.Set == set && u.ChangedUnixMs > last.ChangedUnixMs {
				last = u
			}
		}
	}
	latest := apps.Newest(registry.Lookup[registry.Set](p.View, registry.SetKey(set)))
	if api.Basis(latest.GetId(), generations) == basis {
		return nil
	}
	who := last.Who
	if latest.GetSubmittedUnixMs() > last.ChangedUnixMs {
		who = latest.Who
	}
	return api.ChangedSince.Errorf("application %s: it has changed since the plan was made, last by %s; nothing was changed; run the command again to see the new plan", set, cmp.Or(who, "someone"))
}

// undeclared warns of the public routes for which nobody has read the ingress's declarations. Only
// the conversion of a compose file reads them.
func undeclared(view registry.View, in api.ReleaseRequest, routes []api.RouteEffect) []string {
	declared := registry.Lookup[registry.Declarations](view, registry.DeclarationsKey).GetMeanings()
	if len(declared) == 0 || in.ComposeFile != "" || in.BackTo != 0 {
		return nil
	}
	if !slices.ContainsFunc(routes, func(e api.RouteEffect) bool { return e.Kind == exposure.Public }) {
		return nil
	}
	return []string{"the access rules and limits of clusterctl ingress declare don't apply to these routes; they need a compose file"}
}
