package release

import (
	"cmp"
	"maps"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// WatchOf is how long each run of a unit is watched for its release; zero: it is not. A unit whose rollout
// is over stays watched until the release ends.
func (rs *Controller) WatchOf(u *state.Unit) time.Duration {
	r := rs.underWay[u.Record.GetSet()]
	if r == nil || r.Phase != registry.ReleasePhase_RELEASE_FORWARD {
		return 0
	}
	return cmp.Or(rs.memberWatchOf(r, u), rs.frontWatchOf(r, u))
}

// memberWatchOf is [Controller.WatchOf] for a unit that the release starts or restarts. r may be nil.
func (rs *Controller) memberWatchOf(r *releaseState, u *state.Unit) time.Duration {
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

// isRenewed says that a unit runs a text, an image or a secret that its release has brought.
func (rs *Controller) isRenewed(m *steps.Member, u *state.Unit) bool {
	if m.Before == nil || u.Record.Release.Generation != u.Record.Generation {
		return false
	}
	hasNewText := !rs.Files.Alike(m.Before.GetVersion().GetFile(), u.Record.File)
	hasNewSecret := !maps.Equal(m.Before.GetVersion().GetSecrets(), u.Record.Secrets)
	isRouted := rs.isRouted(u) // others may only have reloaded it
	isRestarted := hasNewText || u.Record.RestartGeneration == u.Record.Generation
	return isRestarted || hasNewSecret && isRouted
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
		e.Listens = e.Listens || o.Backend.GetPort() != 0
		e.Unknown = cmp.Or(e.Unknown, o.WatchUnknown, unpassedCheck(u.Observed.At(id).Observed, o))
		if o.IsListenerOverdue() {
			e.Overdue = deploy.ListenerOverdue + "; it was not rolled back, since it may still be migrating"
		}
	}
	e.Watch = rs.memberWatchOf(rs.underWay[u.Record.GetSet()], u)
	if e.Watch == 0 && rolling.PhaseOf(u.Record) == rolling.Settled { // the release has not touched its run
		e.Unknown = ""
		e.Overdue = ""
	}
	return e
}

// unpassedCheck describes the failures that [state.Files.Report] has left out of a report; empty: none.
func unpassedCheck(reported, judged *registry.Observed) string {
	if judged.Health != "" || reported.Health == "" {
		return ""
	}
	return "its healthcheck fails, and no earlier version has passed it: " + reported.HealthReason
}

// endWatches has the assignments of a release's units decided again.
func (rs *Controller) endWatches(r *releaseState) {
	for name := range r.members {
		rs.Queue.Mark(name)
	}
	if r.hasUpdated {
		rs.Queue.Mark(state.SortedKeys(r.fronts)...)
	}
}
