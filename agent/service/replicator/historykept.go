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
func (k *layout) readKept() map[string]time.Time {
	all := map[string]time.Time{}
	found, _ := os.ReadDir(k.keptDir()) // most datasets have none
	for _, e := range found {
		name := history.KeptName(e.Name())
		info, _ := k.host.Stat(k.pathOf(name)) // it is listed without a time
		all[name] = info.Created
	}
	return all
}

func (h *snapshotHistory) deleteKept(_ context.Context, in calls.SnapshotName) (calls.SnapshotName, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !history.IsKept(in.Name) || !exists(h.pathOf(in.Name)) {
		return in, api.NotFound("it has no snapshot %s", in.Name)
	}
	if err := h.host.Delete(h.pathOf(in.Name)); err != nil {
		return in, err
	}
	h.historyStore.saveLedger()
	h.expireAfterCall()
	return in, h.syncPool()
}
