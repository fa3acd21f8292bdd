package handler

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Registry is the cluster's state, as a control machine has it.
type Registry interface {
	// Fresh is the cluster as it is now, or registry.ErrNoAnswer.
	Fresh(ctx context.Context) (*status.Snapshot, error)
	// Recent is Fresh or, if the registry does not answer, Cached with Stale set.
	Recent(ctx context.Context) (*status.Snapshot, error)
	// Cached is the cluster as this machine's copy has it.
	Cached() *status.Snapshot
}

// Store is the part of the registry's store that handlers use directly.
type Store interface {
	registry.Leases
	Range(ctx context.Context, r registry.Range) (registry.Snapshot, error)
	OpsMax() int
}

// Env is what the handlers of all subjects have. It changes nothing and reaches no other machine:
// for that a subject is given a Writer or a Remote, as an argument of its Routes.
type Env struct {
	Cluster string             // the cluster's id
	Machine registry.MachineID // this machine
	Local   Local              // nil: this machine runs no units
	Now     func() time.Time
	Log     *slog.Logger
	// Heartbeat is how often a stream without news sends an empty line.
	Heartbeat time.Duration

	// The rest is not for calls with api.EachMachine: only control machines have it.
	Registry
	Cache  *registry.Cache
	Notice func() string // what operators should know of etcd; may be nil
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

// Await waits until the copy has a record, or no longer has it, and reports whether that
// happened in time.
func (e *Env) Await(ctx context.Context, key string, present bool, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := e.Cache.Changed()
		if _, there := e.Cache.Get(key); there == present {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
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
