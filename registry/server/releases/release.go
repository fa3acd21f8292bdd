package releases

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/changes"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/unit"
)

// NewReleaser returns the service that begins releases. It takes snapshots through the volumes' primaries.
func NewReleaser(a apply.Applier) releaser.Releaser {
	takeSnapshots := func(ctx context.Context, caller control.Caller, in releaser.Snapshots) ([]string, error) {
		return replica.Release(in).Snapshot(ctx, caller, a.Remote, a.Cached)
	}
	return releaser.Releaser{Applier: a, TakeSnapshots: takeSnapshots}
}

func requestOf(r *handler.Request, set string, in api.ReleaseRequest) releaser.Request {
	return releaser.Request{ReleaseRequest: in, Set: set, Caller: r.Caller, Consent: r.Consent(), AwaitTurn: r.AwaitTurn}
}

func (h handlers) dryRun(r *handler.Request, set string, in api.ReleaseRequest) (*api.DryRun, error) {
	answer, err := h.DryRun(r.Context(), requestOf(r, set, in))
	if err != nil {
		return nil, err
	}
	confirmKeep(answer, in)
	return answer, nil
}

func (h handlers) release(r *handler.Request, set string, in api.ReleaseRequest) (*api.Released, error) {
	r.Audit.Because(in.Why)
	result, err := h.Release(r.Context(), requestOf(r, set, in))
	if err != nil {
		return nil, err
	}
	r.Audit.Skip = result.Joins
	if !result.Joins {
		changes.AuditUnits(r, result.Changes, "set", set, "release", result.Released.Release.Number)
	}
	return result.Released, nil
}

func (h handlers) storeFiles(r *handler.Request, in api.StoredFiles) error {
	var all []registry.Op
	for _, hash := range slices.Sorted(maps.Keys(in.Files)) {
		if content := in.Files[hash]; unit.HashOf(content) != hash || len(content) > registry.BatchBytes {
			return api.BadRequest("file %s: it has another hash, or more than %d KiB", hash.Short(), registry.BatchBytes>>10)
		}
		all = append(all, registry.Op{Key: registry.FileKey(hash), Value: in.Files[hash]})
	}
	for ops := range registry.Batches(all) {
		if _, err := h.Commit(r.Context(), nil, ops); err != nil {
			return fmt.Errorf("store files: %w", err)
		}
	}
	r.Audit.Add("set", r.PathValue("set"), "files", len(all))
	return nil
}
