package volume

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// OfSet returns the datasets that a set's units use, by name. The caller must not change them.
func (ds *Controller) OfSet(set string) map[string]*registry.Dataset {
	inSet := func(name unit.Name) bool { return ds.Records.Unit(name).Record.GetSet() == set }
	uses := func(name unit.Name) bool { // a .volume file may be of another set than its containers
		return inSet(name) || unit.MakesVolume(name) && slices.ContainsFunc(ds.Cluster.Group(name), inSet)
	}
	found := map[string]*registry.Dataset{}
	for volume, d := range ds.byVolume {
		if !d.rec.Removed && slices.ContainsFunc(ds.Cluster.VolumeUsers(volume), uses) {
			found[d.name] = d.rec
		}
	}
	return found
}

// AskBarrier has the next pass ask for a barrier; see [registry.Dataset.NextBarrier]. A new leader
// must be asked again.
func (ds *Controller) AskBarrier(dataset string, number uint64, now time.Time) {
	if d := ds.byName[dataset]; d != nil && number > d.barrier {
		d.barrier, ds.due[dataset] = number, now
	}
}
