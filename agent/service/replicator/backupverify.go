package replicator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

// verifyMax ends a read that hangs, which would hold up the cluster's other repositories.
const verifyMax = 12 * time.Hour

// verifyForCaller runs in this service for the same reason as listBackups. It is no job of a dataset,
// so it delays no backup.
func (k *replicator) verifyForCaller(r *http.Request, in verification.Order) (verification.Result, error) {
	work := func(ctx context.Context) (verification.Result, error) {
		damage, err := k.verifyShare(ctx, in)
		if err != nil {
			return verification.Result{Failure: oneLine(err)}, nil
		}
		return verification.Result{Sound: damage == "", Damage: damage}, nil
	}
	result, ended, err := k.verifying.await(r.Context(), k, in.Attempt, work)
	result.UnderWay = !ended
	return result, err
}

func (k *replicator) verifyShare(ctx context.Context, in verification.Order) (damage string, err error) {
	repo, err := restic.Parse(in.Secret)
	if err != nil {
		return "", err
	}
	repo.CacheDir = k.store.Path("backup-verify-cache") // outside the pool
	if err := errors.Join(os.RemoveAll(repo.CacheDir), os.MkdirAll(repo.CacheDir, 0o700)); err != nil {
		return "", err
	}
	defer os.RemoveAll(repo.CacheDir)
	ctx, cancel := context.WithTimeoutCause(ctx, verifyMax, fmt.Errorf("restic did not finish in %v", verifyMax))
	defer cancel()
	return repo.Verify(ctx, in.Repository, in.Share, in.Shares)
}
