package replica

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// ReportFirst reports the copies that the registry doesn't know, as after a restore. Otherwise the
// leader would take the machine to have none, and start their units with empty volumes. It also has
// the pool mounted then, so the hook must come before the one that lists volumes.
func (h *Hook) ReportFirst(ctx context.Context) {
	for h.env.RetriesFirstReport(h.reportUnknown(ctx)) && backoff.Sleep(ctx, retryAfter) {
	}
}

func (h *Hook) reportUnknown(ctx context.Context) error {
	unknown := h.linkedVolumes()
	if len(unknown) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	prefix := registry.ReplicaReportsOf(h.env.Machine)
	found, err := h.env.Store.Range(asking, registry.Prefix(prefix))
	if err != nil {
		return err
	}
	for _, rec := range found.Records {
		delete(unknown, rec.Key[len(prefix):])
	}
	if len(unknown) == 0 {
		return nil
	}
	reports, err := h.askService(ctx)
	if err != nil {
		h.env.Log.Warn("copies of volumes not read", "datasets", slices.Sorted(maps.Keys(unknown)), "error", err)
		reports = replica.Reports{}
		for name, volumes := range unknown { // without a term, such a copy is neither promoted nor passed over
			reports[name] = replica.Report{Record: registry.Encode(&registry.DatasetReplica{Volumes: volumes, Complete: true, Problem: replica.Unit + " does not answer"})}
		}
	}
	_, err = h.write(ctx, reports, map[string][]byte{})
	return err
}

// linkedVolumes returns, by dataset, the volumes whose names lead into the pool. That need not be mounted.
func (h *Hook) linkedVolumes() map[string][]string {
	linked := map[string][]string{}
	entries, _ := os.ReadDir(h.store.Volumes().Entry("")) // the hook that lists volumes reports the error
	for _, e := range entries {
		if target, pooled := h.store.Volumes().Pooled(e.Name()); pooled {
			dataset := filepath.Base(filepath.Dir(filepath.Dir(target)))
			linked[dataset] = append(linked[dataset], e.Name())
		}
	}
	return linked
}

// askService has the service report what is in the pool, and leaves its orders as they are.
func (h *Hook) askService(ctx context.Context) (reports replica.Reports, err error) {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	conn, err := h.Dial(ctx)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	orders, _ := h.currentOrders()
	orders.Unread = true
	if err := json.NewEncoder(conn).Encode(orders); err != nil {
		return nil, err
	}
	err = json.NewDecoder(conn).Decode(&reports)
	return reports, err
}
