package release

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// Volumes is what a release needs to make the work of its jobs durable.
type Volumes interface {
	OfSet(set string) map[string]*registry.Dataset
	AskBarrier(dataset string, number uint64, now time.Time)
}

// readDatasets updates the datasets of a release that has jobs, and says whether they have changed.
func (rs *Controller) readDatasets(r *releaseState) (changed bool) {
	if !r.hasJobs {
		return false
	}
	var all []steps.Dataset
	records := rs.volumes.OfSet(r.Set)
	for _, name := range state.SortedKeys(records) {
		rec := records[name]
		d := steps.Dataset{Name: name, Volume: rec.Volumes[0], Term: rec.Term.GetCount(), Primary: rec.Primary, Next: rec.NextBarrier(), Passed: rec.BarrierPassed}
		if m := rs.Machines.ByID[registry.MachineID(rec.Primary)]; m != nil {
			d.Boot, d.Held = m.Boot, !rec.InElection() && !rs.isDead(m.ID)
		}
		all = append(all, d)
	}
	changed, r.Datasets = !slices.Equal(all, r.Datasets), all
	return changed
}

// noteJob asks for the barriers that a member waits for, if it is a job.
func (rs *Controller) noteJob(r *releaseState, m *steps.Member, now time.Time) {
	work := m.Record.GetRelease().GetWork()
	r.hasJobs = r.hasJobs || work != nil
	for _, d := range work.GetDatasets() {
		rs.volumes.AskBarrier(d.Name, d.Barrier, now)
	}
}
