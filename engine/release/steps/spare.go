package steps

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/sets"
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
func (r *Release) runsForEarlier(m *Member) bool {
	runs := m.State == Busy || m.State == Well && !m.NeverFinishes
	return runs && sets.IsStartedByRelease(m.Record) && m.Record.Release.Id != r.Id
}
