package volume

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// backupOrder is what a dataset's units ask with Backup=: all their times, and the first one's
// repository. It is nil if none asks.
func (ds *Controller) backupOrder(rec *registry.Dataset) (order *registry.BackupOrder) {
	for _, name := range rec.Units {
		is := ds.Cluster.Unit(unit.Name(name))
		asks := is.Options.Backup()
		if !is.Wanted || asks.Calendar == "" || !slices.ContainsFunc(ds.volumesOf(is.Name), func(volume string) bool { return slices.Contains(rec.Volumes, volume) }) {
			continue
		}
		if order == nil {
			order = &registry.BackupOrder{Unit: name, Secret: asks.Secret}
		}
		order.Calendars = sortedSet(append(order.Calendars, asks.Calendar))
	}
	return order
}
