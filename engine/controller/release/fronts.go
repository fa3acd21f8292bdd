package release

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// A release can break a site without changing the unit that has its route, as with a new version of the API
// behind an unchanged web server. So the routed units that go on running are watched too; see [steps.Front].

// findFronts remembers the routed units that a release leaves running.
func (rs *Controller) findFronts(r *releaseState, content *registry.ReleaseContent) {
	r.fronts = map[unit.Name]bool{}
	for name, units := range apps.Units(content) {
		runsOn := units.Before.GetTarget() == registry.Target_LAUNCHED && units.Want.GetTarget() == registry.Target_LAUNCHED
		if runsOn && unit.MayHaveFrontend(rs.Records.Text(unit.Hash(units.Want.Version.File))) {
			r.fronts[name] = true
		}
	}
}

// frontWatchOf is [Controller.WatchOf] for a unit that the release does not restart.
func (rs *Controller) frontWatchOf(r *releaseState, u *state.Unit) time.Duration {
	m := r.members[u.Name]
	awaitsTurn := m != nil && u.Record.GetRelease().GetId() != r.Id
	isFront := r.hasUpdated && r.fronts[u.Name] && rs.isRouted(u)
	if !isFront || awaitsTurn {
		return 0
	}
	return registry.StartWatch
}

func (rs *Controller) isRouted(u *state.Unit) bool {
	options := rs.Cluster.Unit(u.Name).Options
	return options.Routing().Serves()
}

// baselineMax is how long the proxies take to learn of a release, and to probe its routes.
const baselineMax = 1500 * time.Millisecond

// baselineTime is until when a release changes nothing, so that its routes are probed as they were before it.
// A routed unit waits for its own probes, so only the change of another unit needs that.
func (rs *Controller) baselineTime(r *releaseState, now time.Time) time.Time {
	r.seen = cmp.Or(r.seen, now)
	until := r.seen.Add(baselineMax)
	if !now.Before(until) || r.Phase != registry.ReleasePhase_RELEASE_FORWARD || r.Changed == 0 {
		return time.Time{}
	}
	isProbed := func(name unit.Name) bool {
		for _, o := range rs.Records.Unit(name).Observed.All() {
			if o.GetBackend() != nil && o.Health == "" {
				return true
			}
		}
		return false
	}
	isBehind := func(m *steps.Member) bool { return m.Before != nil && !m.Name.IsTemplate() && !r.fronts[m.Name] }
	isNeeded := slices.ContainsFunc(state.SortedKeys(r.fronts), isProbed)
	if isNeeded && slices.ContainsFunc(slices.Collect(maps.Values(r.members)), isBehind) {
		return until
	}
	return time.Time{}
}

// readFronts begins the watch of the fronts with the first update of a service, and reads their results.
func (rs *Controller) readFronts(r *releaseState) {
	if !r.hasUpdated && r.UpdatesService() {
		r.hasUpdated = true
		rs.Queue.Mark(state.SortedKeys(r.fronts)...)
		rs.Queue.Stale = true
	}
	r.Fronts = slices.Delete(r.Fronts, 0, len(r.Fronts))
	for _, name := range state.SortedKeys(r.fronts) {
		u := rs.Records.Unit(name)
		isJudgedElsewhere := rolling.PhaseOf(u.Record) != rolling.Settled || rs.memberWatchOf(r, u) > 0
		if isJudgedElsewhere || rs.frontWatchOf(r, u) == 0 {
			continue
		}
		for id, a := range u.Assigned.All() {
			o := u.Observed.At(id)
			if a.Live() && rs.Machines.IsCurrent(id, o) && o.Serves() {
				r.Fronts = append(r.Fronts, steps.Front{
					Name: name, Machine: id, Watch: o.Watch, Why: o.WatchReason, Unknown: o.WatchUnknown,
				})
			}
		}
	}
}
