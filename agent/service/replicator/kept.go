package replicator

import (
	"context"
	"os"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// readKept returns when each kept snapshot was set aside, by name. It needs no lock.
func (k *disk) readKept() map[string]time.Time {
	all := map[string]time.Time{}
	found, _ := os.ReadDir(k.keptDir()) // most datasets have none
	for _, e := range found {
		name := history.KeptName(e.Name())
		info, _ := k.host.Stat(k.pathOf(name)) // it is listed without a time
		all[name] = info.Created
	}
	return all
}

func (d *dataset) deleteKept(_ context.Context, in calls.SnapshotName) (calls.SnapshotName, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !history.IsKept(in.Name) || !exists(d.pathOf(in.Name)) {
		return in, api.NotFound("it has no snapshot %s", in.Name)
	}
	if err := d.host.Delete(d.pathOf(in.Name)); err != nil {
		return in, err
	}
	d.saveLedger()
	d.expireAfterCall()
	return in, d.syncPool()
}
