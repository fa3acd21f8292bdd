package release

import (
	"time"

	"github.com/clusterd/clusterd/engine/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// WatchOf is how long each run of a unit is watched for its release; zero: it is not. A unit whose rollout
// is over stays watched until the release ends.
func (rs *Controller) WatchOf(u *state.Unit) time.Duration {
	r := rs.underWay[u.Record.GetSet()]
	mark := u.Record.GetRelease()
	if r == nil || r.Phase != registry.ReleasePhase_RELEASE_FORWARD || mark.GetId() != r.Id {
		return 0
	}
	m := r.members[u.Name]
	switch {
	case m == nil, mark.Stage != registry.ReleaseStage_STAGE_TAKEN:
		return 0
	case u.Name.Type() != "service", rs.Cluster.IsOverlay(u.Name):
		return 0
	case !mark.Watched && !rs.isRenewed(m, u):
		return 0
	case r.Replaces(), m.Again, hasCrashed(u):
		return rs.SettleOf(u)
	}
	return rs.StartWatchOf(u)
}

// isRenewed says that a unit runs a text or an image that its release has brought.
func (rs *Controller) isRenewed(m *steps.Member, u *state.Unit) bool {
	if m.Before == nil || u.Record.Release.Generation != u.Record.Generation {
		return false
	}
	hasNewText := !rs.Files.Alike(m.Before.GetVersion().GetFile(), u.Record.File)
	return hasNewText || u.Record.RestartGeneration == u.Record.Generation
}

func hasCrashed(u *state.Unit) bool {
	for id := range u.Assigned.All() {
		if u.Observed.At(id).GetRestarts() > 0 {
			return true
		}
	}
	return false
}

// evidenceOf sums up the reports of a unit's copies on machines that answer.
func (rs *Controller) evidenceOf(u *state.Unit) (e steps.Evidence) {
	for id, a := range u.Assigned.All() {
		if !a.Live() || rs.isDead(id) || !rs.Machines.IsCurrent(id, u.Observed.At(id)) {
			continue
		}
		o := rs.Files.Report(u, id)
		watch := u.WatchOn(id)
		e.Unchecked = e.Unchecked || watch.Withholds()
		e.Doubted = e.Doubted || watch.Alarms()
		e.Broken = e.Broken || !o.Serves() || watch == registry.WatchState_WATCH_FAILED
		e.AwaitsRestart = e.AwaitsRestart || o.Sub == "auto-restart"
		e.Crashed = e.Crashed || o.Restarts > 0 || e.AwaitsRestart
		e.AwaitsListener = e.AwaitsListener || u.AwaitsListener(id) && o.Generation >= u.Record.GetGeneration()
		e.Serves = e.Serves || o.Serves()
		e.Runs = e.Runs || o.Sub != "exited"
	}
	e.Watch = rs.WatchOf(u)
	return e
}

// endWatches has the assignments of a release's units decided again.
func (rs *Controller) endWatches(r *releaseState) {
	for name := range r.members {
		rs.Queue.Mark(name)
	}
}
