package volume

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// keptPause is how often a hand-over that waits for another instance is decided again.
const keptPause = 500 * time.Millisecond

// judgeKept notes whether a drain's hand-over would stop the last instance of a template, or never end.
func (ds *Controller) judgeKept(d *datasetEntry, view *datasetView) {
	was := d.kept
	d.kept = ""
	hasStandby := d.rec.GetPhase() == registry.DatasetPhase_DATASET_SERVING && len(d.rec.GetStandbys()) > 0
	returns := d.rec.GetReturnTo() != "" && d.rec.Successor != ""
	mayMoveUnasked := hasStandby && d.rec.MoveTo == ""
	if mayMoveUnasked && (returns || view.Machine(d.rec.Primary).Leaving) {
		d.kept = cmp.Or(view.Occupied(d.rec.Primary), ds.Cluster.KeepsVolumes(view.volumes, ds.stopping))
	}
	if d.kept != was {
		for _, volume := range view.volumes {
			markUsers(ds.State, volume)
		}
	}
}

// followKept makes a decision count for the other datasets of this pass, and repeats one that waits.
func (ds *Controller) followKept(d *datasetEntry, next *registry.Dataset, now time.Time) {
	if next.GetPhase() == registry.DatasetPhase_DATASET_HANDING_OVER {
		ds.stopping = append(ds.stopping, next.Volumes...)
	}
	if d.kept != "" {
		ds.due[d.name] = state.Earlier(ds.due[d.name], now.Add(keptPause))
	}
}
