package steps

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// The snapshot before a release lacks what a program saves only when it stops. So the machine takes
// another between the old version's stop and the new one's start. That one is a way back only if no
// job or new version can have written to it, as through a database. The release knows this without
// a clock: it has seen the stop before it gave any such unit its turn. It records that first.

// NamedMax is how many units a release's record names as stopped first, as kept, and as downgraded.
const NamedMax = 20

// Stopping is what decides about the snapshot after a unit's stop.
type Stopping struct {
	Pooled  bool // it has volumes in a pool
	NewCode bool // with its turn, a job or a new version may run
	Stopped bool // its machine has carried out the release's change
	Overlap bool // its new version starts before the old one stops
}

// wantsStopSnapshot says that the record next replaces a run whose volumes have snapshots.
func (c change) wantsStopSnapshot(next *registry.Unit) bool {
	runs := c.Record.GetTarget() == registry.Target_LAUNCHED && !registry.IsFinished(c.Record)
	return runs && c.Pooled && next.Generation != c.Record.GetGeneration()
}

// stoppedFirst returns the units that the release's record has yet to name as stopped before new code
// ran. In a release that goes back, no further unit gets its turn, so a stop need not have been seen.
func (r *Release) stoppedFirst(goesBack bool) (names []string) {
	var begun, stopped []*Member
	for _, s := range r.Steps {
		for _, m := range s.Members {
			if m.Inherited { // the superseded release may have run anything
				return nil
			}
			if !r.at(m, registry.ReleaseStage_STAGE_TAKEN) {
				continue
			}
			if m.NewCode {
				begun = append(begun, m)
			}
			if m.Record.Release.StopSnapshot && (m.Stopped || goesBack) {
				stopped = append(stopped, m)
			}
		}
	}
	for _, m := range stopped {
		late := slices.ContainsFunc(begun, func(other *Member) bool { return other != m || m.Overlap })
		hasRoom := len(r.StoppedFirst)+len(names) < NamedMax
		if !late && hasRoom && !slices.Contains(r.StoppedFirst, string(m.Name)) {
			names = append(names, string(m.Name))
		}
	}
	return names
}
