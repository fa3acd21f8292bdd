package control

import (
	"context"
	"log/slog"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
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

// Env is what the services and handlers of all subjects have. It changes nothing and reaches no other machine:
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
