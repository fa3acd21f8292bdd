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
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

type handlers struct{ releaser.Releaser }

// Routes are the calls about sets.
func Routes(service releaser.Releaser) []handler.Route {
	h := handlers{service}
	return []handler.Route{
		handler.Query(rpc.Of(api.SetsCall), h.list),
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

func (h handlers) list(ctx context.Context, caller control.Caller) (*api.Sets, error) {
	p, err := h.Recent(ctx)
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
			s.Releases = []api.Release{releaser.Describe(name, apps.Newest(record), h.Mask(caller))}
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
			h.describeEnd(caller, p, named(name))
		}
	}
	list := &api.Sets{Sets: []api.Set{}, Stale: p.Stale}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if caller.Sees(name) {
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
		return nil, releaser.Unreadable(name, err)
	}
	set := &api.Set{Name: name, Releases: []api.Release{}, Revision: precondition.Modified, Stale: p.Stale}
	set.PreviousSet = previousSet()
	h.describeEnd(r.Caller, p, set)
	set.ForDeployer = r.Caller.IsDeployer()
	set.HasDeployers = set.ForDeployer || ownership.HasDeployers(p.View, name)
	for _, release := range apps.All(record) {
		set.Releases = append(set.Releases, releaser.Describe(name, release, h.Mask(r.Caller)))
	}
	return set, nil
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
	release, content, err := releaser.Find(p, set, number)
	if err != nil {
		return nil, err
	}
	if release.QueuedUnixMs != 0 && releaser.HasBegun(release) {
		var notes []string
		if !r.Caller.IsDeployer() || r.Caller.ID.Name == release.Who {
			notes = release.Notes
		}
		begun := apps.Proposal{Release: release, Content: content}
		list.Replanned = releaser.DescribeBegun(set, begun, notes, h.Mask(r.Caller))
	}
	for name, u := range apps.Units(content) {
		add(name, u.Want)
	}
	slices.SortFunc(list.Units, func(a, b api.ReleaseUnit) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return list, nil
}
