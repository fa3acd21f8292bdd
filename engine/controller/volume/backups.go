package volume

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// discardsMax keeps a transaction small. Further volumes are held, and need one more choice.
const discardsMax = registry.OpsMin / 4

// discarded is a [registry.Discarded].
type discarded struct {
	epoch    uint64
	modified registry.Revision
}

func (ds *Controller) applyDiscarded(volume string, e registry.Event) {
	rec := state.ReadEvent[registry.Discarded](ds.Records, e)
	if rec == nil {
		delete(ds.discarded, volume)
		return
	}
	ds.discarded[strings.Clone(volume)] = discarded{rec.Epoch, e.Modified}
	if d := ds.byVolume[volume]; d != nil {
		ds.dirty[d.name] = true
	}
}

// followBackups notes the last backups in a dataset's next record, which may be nil. It also hands the
// choice to give up a volume on to the next volume of that name.
func (ds *Controller) followBackups(d *datasetEntry, next *registry.Dataset, now time.Time, c *state.Change) {
	for _, volume := range replica.GivenUp(d.rec, next) {
		movedOn := ds.byVolume[volume] != nil && ds.byVolume[volume] != d
		if !movedOn && len(c.Ops) < discardsMax {
			c.Ops = append(c.Ops, registry.Op{Key: registry.DiscardedPrefix + volume, Value: registry.Encode(&registry.Discarded{Epoch: ds.Identity.Epoch})})
		}
	}
	if next == nil || next.Removed {
		return
	}
	replica.NoteBackups(next, d.reports[next.Primary], now)
	for _, volume := range next.Volumes {
		choice, made := ds.discarded[volume]
		if !made || len(c.Ops) >= discardsMax {
			continue
		}
		c.Delete(registry.DiscardedPrefix+volume, choice.modified)
		if choice.epoch == ds.Identity.Epoch && !slices.Contains(next.Accepted, volume) {
			next.Accepted = append(next.Accepted, volume)
		}
	}
}
