package control

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Store is the part of the registry's store that handlers use directly.
type Store interface {
	registry.Leases
	Range(ctx context.Context, r registry.Range) (registry.Snapshot, error)
	OpsMax() int
}

// Writer changes the registry, and reads single records past the copy. Only control machines
// can use it.
type Writer struct {
	Store Store
	// Commit writes a transaction, or says in time that there was no answer.
	Commit func(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error)
	env    *Env
}

// NewWriter returns a Writer that plans on the snapshots of e.
func NewWriter(e *Env, store Store, commit func(context.Context, []registry.Precondition, []registry.Op) (registry.Revision, error)) *Writer {
	return &Writer{store, commit, e}
}

// WriteWait is how long a change waits; etcd itself gives up a little sooner.
const WriteWait = 10 * time.Second

// commitTries is how often a transaction is tried whose guards fail.
const commitTries = 40

// Update plans one transaction on a fresh snapshot and commits it, and tries again if the
// registry has changed meanwhile. It returns the revision after it.
func (w *Writer) Update(ctx context.Context, plan func(*status.Snapshot) ([]registry.Precondition, []registry.Op, error)) (registry.Revision, error) {
	for try := 1; ; try++ {
		p, err := w.env.Fresh(ctx)
		if err != nil {
			return 0, err
		}
		preconditions, ops, err := plan(p)
		if err != nil {
			return 0, err
		}
		revision, err := w.Commit(ctx, preconditions, ops)
		if !errors.Is(err, registry.ErrPrecondition) || !MayRetry(ctx, try) {
			return revision, err
		}
	}
}

// MayRetry reports whether to retry a transaction that conflicted with another change. It first
// waits a short while: otherwise clients that change one record at once would keep conflicting.
func MayRetry(ctx context.Context, try int) bool {
	return try < commitTries && backoff.Sleep(ctx, rand.N(time.Duration(min(try, 10))*5*time.Millisecond))
}

// Read reads one record as it is now; false when it isn't there.
func (w *Writer) Read(ctx context.Context, key string) (registry.Record, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, WriteWait)
	defer cancel()
	found, err := w.Store.Range(ctx, registry.Single(key))
	if err != nil || len(found.Records) == 0 {
		return registry.Record{}, false, err
	}
	return found.Records[0], true, nil
}

// DropLease ends a lease that is no longer needed.
func (w *Writer) DropLease(ctx context.Context, lease registry.LeaseID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), WriteWait)
	defer cancel()
	if err := w.Store.Revoke(ctx, lease); err != nil {
		w.env.Log.Debug("lease not revoked; it will expire", "error", err)
	}
}

// RefuseRemoved refuses a machine that was taken out of the cluster and still holds
// a certificate.
func (w *Writer) RefuseRemoved(ctx context.Context, m registry.MachineID) error {
	_, found, err := w.Read(ctx, registry.RemovedKey(m))
	if err == nil && found {
		err = RemovedError(m)
	}
	return err
}

// RemovedError is the answer to a machine that was taken out of the cluster.
func RemovedError(m registry.MachineID) error {
	return api.Refused("refused: machine %s was removed from the cluster; join it again: clusterd join TOKEN", m)
}
