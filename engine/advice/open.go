package advice

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/mem"
	"github.com/clusterd/clusterd/registry/snapshot"
	"github.com/clusterd/clusterd/registry/status"
)

// Open returns a client that answers from a saved cluster, as it was then. It does so until
// ctx ends; closed waits for the end.
func Open(ctx context.Context, from snapshot.Cluster) (client *api.Client, closed func(), err error) {
	log := slog.New(slog.DiscardHandler)
	store := mem.New(mem.Options{First: from.Revision, Records: withLeader(from)})
	copied := registry.NewCopy(store, []registry.Range{registry.Everything()}, log)
	eng, err := engine.New(engine.Config{
		Store: store, Copy: copied, Machine: "saved", Log: log,
		// A silent machine counts as dead; an absence is as long as it was then.
		Timing: engine.Timing{Grace: -1, AwayLimit: from.AwayLimit + time.Since(from.Taken)},
	})
	if err != nil {
		return nil, nil, err
	}
	var running sync.WaitGroup
	running.Go(func() { _ = copied.Run(ctx) })
	running.Go(func() { _ = eng.Run(ctx) })
	p := &savedCluster{Cluster: from, engine: eng, copy: copied, files: status.NewFiles()}
	return api.Within("the saved cluster", p.calls()), running.Wait, await(ctx, eng, copied)
}

// await waits until both have read everything.
func await(ctx context.Context, eng *engine.Engine, copied *registry.Copy) error {
	for {
		err := eng.Inspect(ctx, func(*placement.Cluster) {})
		if err == nil {
			return copied.Fresh(ctx)
		}
		if !errors.Is(err, registry.ErrNoAnswer) {
			return fmt.Errorf("read the saved cluster: %w", err)
		}
		registry.Sleep(ctx, time.Millisecond)
	}
}

// withLeader returns a cluster's records with a leader among them: as long as
// there is one, no engine stands for election.
func withLeader(from snapshot.Cluster) []registry.Record {
	leader := registry.Record{Key: registry.LeaderKey, Value: registry.Encode(&registry.Leader{Machine: "saved"}), Created: 1, Modified: 1}
	return append(from.Records, leader)
}
