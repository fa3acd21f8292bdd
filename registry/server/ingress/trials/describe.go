package trials

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// upstreamMax bounds the units that one report looks at.
const upstreamMax = 200

// Describe returns the part of a report that needs no proxy. name may be a stand-in.
func Describe(p *status.Snapshot, name unit.Name) evidence.Report {
	name, _ = name.StandsInFor()
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	release := apps.Latest(registry.Lookup[registry.Set](p.View, registry.SetKey(u.GetSet())))
	if release.GetPhase() != registry.ReleasePhase_RELEASE_FORWARD {
		release = nil
	}
	isNew := release != nil && u.GetRelease().GetId() == release.Id && u.Release.Watched
	r := evidence.Report{
		IsUpdate: registry.UnderWay(u) || release != nil && !isNew,
		HasData:  p.Files.About(p.View, unit.Hash(u.GetFile()), name).WritesData(),
		Upstream: upstreamOf(p, name, u, release),
	}
	predatesRelease := release != nil && u.GetChangedUnixMs() < release.SubmittedUnixMs
	r.IsUnchanged = predatesRelease && !isNew && !registry.UnderWay(u)
	switch {
	case release.GetAllowsStatusChange(), u.GetRollout().GetAllowsStatusChange():
		r.Strictness = evidence.AnyResponse
	case release.GetBackTo() != 0, registry.ComesBack(u):
		r.Strictness = evidence.OnlyErrors
	}
	return r
}

// upstreamOf keeps to the unit's own set, so that a report names no unit of others. release may be nil.
func upstreamOf(p *status.Snapshot, name unit.Name, u *registry.Unit, release *registry.Release) evidence.Upstream {
	var all evidence.Upstream
	serves := map[unit.Name]bool{} // by template, or unit
	names := []unit.Name{name}
	for i := 0; i < len(names) && i < upstreamMax; i++ {
		other := registry.Lookup[registry.Unit](p.View, registry.UnitKey(names[i]))
		if other.GetTarget() != registry.Target_LAUNCHED || other.Set != u.GetSet() {
			continue
		}
		about := p.Files.About(p.View, unit.Hash(other.File), names[i])
		for _, callee := range about.Callees() {
			if !slices.Contains(names, callee) {
				names = append(names, callee)
			}
		}
		isReplica := i == 0 || other.File == u.File
		if isReplica || !about.StaysRunning() || registry.IsFinished(other) {
			continue
		}
		if isUpdatedBy(release, other) {
			all.Changed = cmp.Or(all.Changed, names[i])
		}
		template, _ := names[i].Template()
		family := cmp.Or(template, names[i])
		described, _ := unitstatus.Of(p).Get(names[i])
		serves[family] = serves[family] || slices.ContainsFunc(described.States, isServing)
		for _, s := range described.States {
			all.LastStart = max(all.LastStart, s.MainStarted.UnixMicro())
		}
	}
	for family, isServed := range serves {
		if !isServed && (all.Down == "" || family < all.Down) {
			all.Down = family
		}
	}
	return all
}

func isUpdatedBy(release *registry.Release, u *registry.Unit) bool {
	isTaken := release != nil && u.GetRelease().GetId() == release.Id
	return isTaken && !u.Release.Watched && u.ChangedUnixMs >= release.SubmittedUnixMs
}

func isServing(s api.UnitState) bool {
	return deploy.StateOf(s).Serves() && !s.NotListening && !s.Withdrawn
}
