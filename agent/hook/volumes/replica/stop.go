package replica

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// snapshotMax is how long a unit stays down for the snapshot after its stop.
const snapshotMax = 20 * time.Second

// snapshotAfterStop keeps what a unit's old version has saved at its stop. A failure does not keep the
// unit down: the snapshot before the release is there, and a rollback says which one it takes.
func (h *Hook) snapshotAfterStop(ctx context.Context, u hook.Unit) {
	ctx, cancel := context.WithTimeout(ctx, snapshotMax)
	defer cancel()
	request := api.SnapshotRequest{Release: history.StopLabel(u.StopSnapshot, string(u.Name))}
	for _, dataset := range h.heldFor(u) {
		if err := h.TakeSnapshot(ctx, dataset, request); err != nil {
			h.env.Log.Warn("no snapshot taken after the unit's stop", "unit", u.Name, "dataset", dataset, "error", err)
		}
	}
}

// heldFor returns the datasets on this machine that a unit has used.
func (h *Hook) heldFor(u hook.Unit) (datasets []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := h.users[u.Name]
	d.volumes = slices.Concat(d.volumes, u.Pooled)
	for name, o := range h.orders {
		if d.uses(o) && o.Primary == string(h.env.Machine) {
			datasets = append(datasets, name)
		}
	}
	slices.Sort(datasets)
	return datasets
}

func takeSnapshot(ctx context.Context, dataset string, request api.SnapshotRequest) error {
	service, err := api.Dial("unix://"+replica.CallSocket, nil)
	if err != nil {
		return err
	}
	defer service.Close()
	_, err = rpc.Do(ctx, service, rpc.At(calls.LocalTakeSnapshotCall, dataset), request)
	return err
}
