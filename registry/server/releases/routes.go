package releases

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/server/apply"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

type handlers struct{ apply.Applier }

// Routes are the calls about sets.
func Routes(a apply.Applier) []handler.Route {
	h := handlers{a}
	return []handler.Route{
		handler.JSON(rpc.Of(api.SetsCall), h.list),
		handler.JSON(rpc.Of(api.SetCall), InSet(h.set)),
		handler.JSON(rpc.Of(api.ReleaseUnitsCall), InSet(h.releaseUnits)),
		handler.JSON(rpc.Of(api.ReleaseCall), InSet(h.release)),
		handler.JSON(rpc.Of(api.DryRunReleaseCall), InSet(h.dryRun)),
		handler.Action(rpc.Of(api.StoreFilesCall), h.storeFiles),
		handler.JSON(rpc.Of(api.DestroySetCall), InSet(h.destroy)),
		handler.JSON(rpc.Of(api.DryRunDestroySetCall), InSet(h.dryRunDestroy)),
	}
}

// InSet hands the set in a call's path to a handler, if the caller has rights there.
func InSet[In, Out any](
	handle func(*handler.Request, string, In) (*Out, error),
) func(*handler.Request, In) (*Out, error) {
	return func(r *handler.Request, in In) (*Out, error) {
		set := r.PathValue("set")
		if err := api.CheckSetName(set); err != nil {
			return nil, err
		}
		if !r.Caller.Sees(set) {
			return nil, api.Refused("application %s: refused to %s, whose applications are %s; name one of them with --set or --as", set, r.Caller, strings.Join(r.Caller.Sets, ", "))
		}
		return handle(r, set, in)
	}
}

func (h handlers) list(r *handler.Request, _ api.None) (*api.Sets, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	all := map[string]*api.Set{}
	named := func(name string) *api.Set {
		if all[name] == nil {
			all[name] = &api.Set{Name: name, Releases: []api.Release{}}
		}
		return all[name]
	}
	for name, rec := range registry.Under[string](p.View, registry.SetsPrefix) {
		s := named(name)
		if record, err := registry.Decode[registry.Set](rec); err == nil && apps.Latest(record) != nil {
			s.Revision = rec.Modified
			s.Releases = []api.Release{describe(name, apps.Newest(record), h.mask(r))}
		}
	}
	for name, u := range p.UnitRecords.Stored() {
		if u.Set == "" {
			continue
		}
		named(u.Set).Units++
		if len(p.Secrets.Outdated(name, u, p.Files.About(p.View, unit.Hash(u.File), name).Secrets)) > 0 {
			all[u.Set].OldSecrets++
		}
	}
	for _, prefix := range []string{registry.LifetimesPrefix, registry.PurgesPrefix} {
		for name := range registry.Under[string](p.View, prefix) {
			h.describeEnd(r, p, named(name))
		}
	}
	list := &api.Sets{Sets: []api.Set{}, Stale: p.Stale}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if r.Caller.Sees(name) {
			list.Sets = append(list.Sets, *all[name])
		}
	}
	return list, nil
}

// changeWait is how long a call waits for a set's next revision.
const changeWait = 2 * time.Second

func (h handlers) set(r *handler.Request, name string, _ api.None) (*api.Set, error) {
	if known := r.URL.Query().Get("revision"); known != "" {
		revision, err := strconv.ParseUint(known, 10, 63)
		if err != nil {
			return nil, api.BadRequest("application %s: %s is not a revision", name, known)
		}
		h.awaitChange(r.Context(), registry.SetKey(name), registry.Revision(revision))
	}
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	record, precondition, err := apps.Read(p.View, name)
	if err != nil {
		return nil, unreadable(name, err)
	}
	set := &api.Set{Name: name, Releases: []api.Release{}, Revision: precondition.Modified, Stale: p.Stale}
	set.PreviousSet = previousSet()
	h.describeEnd(r, p, set)
	set.ForDeployer = r.Caller.IsDeployer()
	set.HasDeployers = set.ForDeployer || ownership.HasDeployers(p.View, name)
	for _, release := range apps.All(record) {
		set.Releases = append(set.Releases, describe(name, release, h.mask(r)))
	}
	return set, nil
}

func unreadable(set string, err error) error {
	return api.Conflict("application %s: %v; to start again: clusterctl destroy --set %[1]s", set, err)
}

func (h handlers) awaitChange(ctx context.Context, key string, known registry.Revision) {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	for ctx.Err() == nil {
		changed := h.Cache.Changed()
		if rec, _ := h.Cache.Get(key); rec.Modified != known {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (h handlers) releaseUnits(r *handler.Request, set string, _ api.None) (*api.ReleaseUnits, error) {
	number, err := strconv.ParseUint(r.PathValue("release"), 10, 63)
	if err != nil {
		return nil, api.BadRequest("application %s: %s is not the number of a release", set, r.PathValue("release"))
	}
	p, err := h.Recent(r.Context())
	if err == nil {
		err = r.AwaitListTurn()
	}
	if err != nil {
		return nil, err
	}
	list := &api.ReleaseUnits{Units: []api.ReleaseUnit{}}
	add := func(name unit.Name, s *registry.UnitState) {
		if s != nil && r.Caller.Sees(s.Set) {
			secrets := maps.Clone(s.Version.Secrets)
			if len(secrets) > 0 { // a release doesn't bring that of Backup= back
				delete(secrets, p.Files.About(p.View, unit.Hash(s.Version.File), name).BackupSecret)
			}
			list.Units = append(list.Units, api.ReleaseUnit{Name: name, File: unit.Hash(s.Version.File), Secrets: secrets, Images: s.Version.Images,
				Start: s.Target == registry.Target_LAUNCHED, Follows: s.Set != set})
		}
	}
	if number == 0 {
		for _, name := range p.Apps.Units(set) {
			add(name, apps.StateOf(registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))))
		}
		return list, nil
	}
	release, content, err := find(p, set, number)
	if err != nil {
		return nil, err
	}
	if release.QueuedUnixMs != 0 && hasBegun(release) {
		begun := plan{Proposal: apps.Proposal{Release: release, Content: content}}
		if !r.Caller.IsDeployer() || r.Caller.ID.Name == release.Who {
			begun.Notes = release.Notes
		}
		list.Replanned = begun.answer(r, set, h.mask(r))
	}
	for name, u := range apps.Units(content) {
		add(name, u.Want)
	}
	slices.SortFunc(list.Units, func(a, b api.ReleaseUnit) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return list, nil
}

// find returns a release with its content.
func find(p *status.Snapshot, set string, number uint64) (r *registry.Release, content *registry.ReleaseContent, err error) {
	record, _, err := apps.Read(p.View, set)
	if err != nil {
		return nil, nil, unreadable(set, err)
	}
	i := slices.IndexFunc(record.Releases, func(r *registry.Release) bool { return r.Number == number })
	if i < 0 {
		return findQueued(p, set, record, number)
	}
	if content, err = apps.Content(p.View, record.Releases[i]); err != nil {
		return nil, nil, api.Conflict("application %s: %v", set, err)
	}
	addDigests(p, record.Releases[:i+1], content)
	return record.Releases[i], content, nil
}

// findQueued is find for a release that has not begun.
func findQueued(
	p *status.Snapshot, set string, record *registry.Set, number uint64,
) (*registry.Release, *registry.ReleaseContent, error) {
	i := slices.IndexFunc(record.Queue, func(r *registry.Release) bool { return r.Number == number })
	if i < 0 {
		return nil, nil, api.NotFound("application %s: it has no release %d; see clusterctl history --set %[1]s", set, number)
	}
	if !apps.UnderWay(record.Queue[i]) {
		return nil, nil, api.Conflict("application %s: release %d never began, so its units are not kept; see clusterctl history --set %[1]s", set, number)
	}
	content, err := apps.Content(p.View, record.Queue[i])
	return record.Queue[i], content, err
}

// hasBegun is false for the releases in a set's queue. Those that no longer wait have no content.
func hasBegun(r *registry.Release) bool {
	return r.QueuedUnixMs == 0 || r.Turn == nil && len(r.Parts) > 0
}

// mask hides the units of other sets from a deployer; nil for other callers.
func (h handlers) mask(r *handler.Request) *visibility.Scope {
	if !r.Caller.IsDeployer() {
		return nil
	}
	return h.Within(r.Caller.Sets).Scope()
}

// describe returns a release in the API's types. seen may be nil.
func describe(set string, r *registry.Release, seen *visibility.Scope) api.Release {
	out := api.Release{
		ID: r.Id, Number: r.Number, State: apps.StateWord(r), Who: r.Who, Why: r.Why,
		Submitted: timeOf(r.SubmittedUnixMs), Ended: timeOf(r.EndedUnixMs),
		Digest: r.Digest, Images: r.Images, BackTo: r.BackTo, Added: int(r.Added), Changed: int(r.Changed), Removed: int(r.Removed),
		JobsRun: r.JobsRun, DeadMachines: r.DeadMachines, ComposeFile: r.ComposeFile, NotBegun: !hasBegun(r),
		Origin: describeOrigin(r.Origin),
	}
	out.Failure = describeFailure(r.Failure, seen)
	out.Unknown = describeFailure(r.Unknown, seen)
	out.Repaired = r.Repaired && r.Failure != nil
	if seen != nil {
		out.JobsRun = slices.Clone(r.JobsRun)
		for i, job := range out.JobsRun {
			out.JobsRun[i] = seen.Mask(job)
		}
	}
	describeData(&out, set, r, seen)
	return out
}

// describeFailure returns nil for nil.
func describeFailure(f *registry.ReleaseFailure, seen *visibility.Scope) *api.ReleaseFailure {
	if f == nil {
		return nil
	}
	out := &api.ReleaseFailure{Unit: unit.Name(f.Unit), Machine: registry.MachineID(f.Machine), Hostname: f.Hostname,
		Cause: f.Cause, Unplaceable: f.Unplaceable, Update: f.Rollout, At: timeOf(f.UnixMs)}
	if seen != nil {
		out.Unit = unit.Name(seen.Mask(f.Unit))
		out.Cause = seen.Mask(f.Cause)
	}
	return out
}

// describeData adds what a release means for the data of its units.
func describeData(out *api.Release, set string, r *registry.Release, seen *visibility.Scope) {
	mask := func(text string) string { return text }
	if seen != nil {
		mask = seen.Mask
	}
	out.DataBackTo = r.DataBackTo
	for _, name := range r.StoppedFirst {
		out.StoppedFirst = append(out.StoppedFirst, unit.Name(mask(name)))
	}
	for _, name := range r.Kept {
		out.Kept = append(out.Kept, unit.Name(mask(name)))
	}
	for _, d := range r.Downgrades {
		one := api.Downgrade{Unit: unit.Name(mask(d.Unit)), Down: d.Down, Repair: mask(apps.Repair(set, r, d))}
		out.Downgrades = append(out.Downgrades, one)
	}
}

func timeOf(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs)
}
