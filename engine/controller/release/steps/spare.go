package steps

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// sparedUnits returns the units that a rollback must leave alone for now: the running jobs of the release
// that it has interrupted, and the units that those need. Half a migration is worse than either version.
func (r *Release) sparedUnits(d *Decision, now time.Time) map[unit.Name]bool {
	if len(r.sparedJobs) == 0 {
		return nil
	}
	jobs := map[unit.Name]*registry.SparedJob{}
	for _, job := range r.sparedJobs {
		for _, name := range job.Names {
			jobs[unit.Name(name)] = job
		}
	}
	spared := map[unit.Name]bool{}
	for _, m := range r.members() {
		job := jobs[m.Name]
		if job == nil || !r.runsForEarlier(m) {
			continue
		}
		if job.TimeoutMs > 0 && d.hasCome(time.UnixMilli(m.Record.ChangedUnixMs+job.TimeoutMs), now) {
			continue
		}
		spared[m.Name] = true
		for _, name := range job.Needs {
			spared[unit.Name(name)] = true
		}
	}
	return spared
}

// runsForEarlier says that a job which an earlier release has started is still at work.
func (r *Release) runsForEarlier(m *Member) bool { return m.isAtWork() && m.Record.Release.Id != r.Id }

// isAtWork is for a job.
func (m *Member) isAtWork() bool {
	runs := m.State == Busy || m.State == Healthy && !m.NeverFinishes
	return runs && apps.IsStartedByRelease(m.Record)
}

// LetsFinish says that a failed release lets a job finish that it has started. A job that comes after
// a failed or crashed unit, or that crashes itself, may never finish before the rollback.
func (r *Release) LetsFinish(m *Member, f *registry.ReleaseFailure) bool {
	isOwnJob := r.at(m, registry.ReleaseStage_STAGE_TAKEN) && m.Record.Release.Work != nil
	if !isOwnJob || !m.isAtWork() || m.AwaitsRestart {
		return false
	}
	hasFailed := func(other *Member) bool { return string(other.Name) == f.GetUnit() }
	isDown := func(other *Member) bool { return hasFailed(other) || other.Broken && other.Crashed }
	return !hasFailed(m) && !slices.ContainsFunc(r.Earlier(m), isDown)
}

func (r retreat) awaitsOwnJob(m *Member, d *Decision) bool {
	return r.LetsFinish(m, r.Failure) && !d.hasCome(r.startOfJob(m).Add(r.jobTimeout()), r.now)
}
