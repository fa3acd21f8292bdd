package replicator

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
)

// listBackups runs in this service, because clusterd's sandbox has another view of directories. It
// needs no pool.
func (k *replicator) listBackups(ctx context.Context, in backupcalls.Repository) (list backupcalls.List, err error) {
	repo, err := restic.Parse(in.Secret)
	if err != nil {
		return list, api.Conflict("%v", err)
	}
	repo.CacheDir, repo.Urgent = k.listCacheDir(), true
	silence := fmt.Errorf("%w; check its address, and try again", errNoAnswerIn(backupcalls.ListMax))
	ctx, cancel := context.WithTimeoutCause(ctx, backupcalls.ListMax, silence)
	defer cancel()
	all, err := repo.Snapshots(ctx, "")
	if err != nil {
		return list, api.Conflict("%s", oneLine(err))
	}
	for _, s := range all {
		size, _ := s.Size() // 0 for a snapshot without a size
		list.Backups = append(list.Backups, backupcalls.Backup{
			Volume: s.Volume(), ID: s.ID, Time: s.Time, Instant: s.Instant(), Bytes: size, Cluster: s.Cluster(), History: s.History(), Tags: s.Tags,
		})
	}
	return list, nil
}

// tryRepository runs in this service for the same reason.
func tryRepository(r *http.Request, in backupcalls.Repository) (backupcalls.CredentialResult, error) {
	repo, err := restic.Parse(in.Secret)
	if err == nil {
		repo.Urgent = true
		err = repo.Try(r.Context(), backupcalls.ServiceWait)
	}
	if errors.Is(err, restic.ErrNoBucket) {
		return backupcalls.CredentialResult{NoBucket: true}, nil
	}
	return backupcalls.CredentialResultOf(err), nil
}

// listCacheDir is restic's cache for lists of backups. It is outside the pool.
func (k *replicator) listCacheDir() string { return k.store.Path("backup-list-cache") }
