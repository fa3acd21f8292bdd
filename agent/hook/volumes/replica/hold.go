package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// startersAndFresh returns those fields of a [replica.Order]. The lock is held.
func (h *Hook) startersAndFresh(o *registry.Dataset) (starters, fresh []string) {
	if o.Backup == nil && len(o.LastBackups) == 0 {
		return nil, nil
	}
	for _, d := range h.users {
		if d.starting && d.uses(o) && o.Backup != nil {
			starters = append(starters, string(d.unit))
		}
		if d.fresh && d.uses(o) {
			fresh = append(fresh, d.volumes...)
		}
	}
	slices.Sort(starters)
	return starters, fresh
}

// checkHolds says why an admitted unit must not start on its new volumes. It is loaded meanwhile, so
// that the machine has the secret of its repository. hasWaited ends the wait for an order with the
// unit's own Backup= or DataFree=, which a later version of the unit may lack.
func (h *Hook) checkHolds(d demand, hasWaited bool) error {
	if !d.starting {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(h.orders)) {
		o := h.orders[name]
		if !d.uses(o) {
			continue
		}
		if d.backup && o.Backup == nil && !hasWaited {
			return errors.New(waitsForBackups + firstVolume(o))
		}
		isOrderLate := o.DataFreeBytes < d.freeBytes && !hasWaited
		if isOrderLate || !hasGrown(o, h.reports[name]) {
			return fmt.Errorf("waits for volume %s: its space is being reserved", firstVolume(o))
		}
		if why := d.heldBy(o, h.reports[name]); why != nil {
			return why
		}
	}
	return nil
}

// hasGrown says that the pool has as much of an order's DataFree= as it will get.
func hasGrown(o *registry.Dataset, report replica.Report) bool {
	r, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: report.Record}) // admit has read it
	return r.GetDataFreeBytes() >= o.DataFreeBytes
}

func (d demand) heldBy(o *registry.Dataset, report replica.Report) error {
	if o.Backup != nil && !slices.Contains(report.Starters, string(d.unit)) {
		return fmt.Errorf("waits for volume %s: %s is busy", firstVolume(o), replica.Unit)
	}
	if unit.MakesVolume(d.unit) { // it writes nothing, and a restore does not stop it
		return nil
	}
	r, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: report.Record}) // admit has read it
	for _, volume := range d.volumes {
		if _, held := r.GetHolds().GetHeld()[volume]; held {
			return heldError{volume}
		}
		if slices.Contains(r.GetHolds().GetChecking(), volume) {
			return errors.New(waitsForBackups + volume)
		}
	}
	return nil
}

// The beginnings of two reasons. A volume's name follows.
const (
	waitsForBackups = "waits for the list of backups of the new volume "
	waitsForRestore = "waits for a restore of volume "
)

// heldError says that a new volume has backups, so that an operator must choose its data.
type heldError struct{ volume string }

func (e heldError) Error() string { return waitsForRestore + e.volume + ", which is new" }

// waitReason describes a start that waits for its volumes.
func waitReason(why error) registry.Reason {
	if errors.As(why, &heldError{}) {
		return registry.Reason{Kind: registry.KindRestore, Text: why.Error()}
	}
	return registry.Reason{Kind: registry.KindWait, Text: why.Error()}
}
