package volume

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// hasMaxLoss says that a unit of a dataset sets MaxLoss= itself.
func (ds *Controller) hasMaxLoss(rec *registry.Dataset) bool {
	return slices.ContainsFunc(rec.Units, func(name string) bool {
		options := ds.Cluster.Unit(unit.Name(name)).Options
		return options.HasMaxLoss()
	})
}

// successors returns the standbys that a simulation may promote.
func (ds *Controller) successors(d *datasetEntry) []string {
	reportOf := func(id string) *registry.DatasetReplica { return d.reports[id] }
	return volumestatus.Successors(d.rec, reportOf, func() bool { return ds.hasMaxLoss(d.rec) })
}

// confirmedBeside returns the volumes that the same answers wait for, and that a dataset's election
// does not take back.
func (ds *Controller) confirmedBeside(d *datasetEntry) (volumes []string) {
	if !d.rec.InElection() || len(d.rec.ConfirmsFor) == 0 {
		return nil
	}
	isShared := func(routed string) bool { return slices.Contains(d.rec.ConfirmsFor, routed) }
	for _, other := range ds.byName {
		if other != d && slices.ContainsFunc(other.rec.GetConfirmsFor(), isShared) {
			volumes = append(volumes, other.rec.Volumes...)
		}
	}
	return sortedSet(volumes)
}
