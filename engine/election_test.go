package engine

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// standAsOlder stands for election as a released engine does: again after each loss.
func (w *world) standAsOlder(ctx context.Context, machine string) {
	for ctx.Err() == nil {
		leadership, err := registry.Campaign(ctx, w.store, &registry.Leader{Machine: machine}, 10*time.Second, time.Second, w.log)
		if err != nil {
			return
		}
		select {
		case <-leadership.Done():
		case <-ctx.Done():
		}
		_ = leadership.Resign(context.WithoutCancel(ctx))
	}
}

// Over an outside etcd, nothing keeps a released engine from winning an election.
func TestLeaderBelowTheFloorIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1")
		var older sync.WaitGroup
		t.Cleanup(older.Wait)
		older.Go(func() { w.standAsOlder(t.Context(), "m1") })
		w.elapse(2)
		newer := w.run(w.store, "m9", nil)
		defer newer.stop()
		for _, lowest := range []uint32{0, 5} {
			rise := []registry.Op{{Key: registry.FloorKey, Value: registry.Encode(&registry.Floor{Release: lowest})}}
			if _, err := w.store.Commit(t.Context(), nil, rise); err != nil {
				t.Fatal(err)
			}
			w.elapse(15)
			if newer.leading.Load() != (lowest != 0) {
				t.Errorf("floor %d: the newer engine leads: %v", lowest, newer.leading.Load())
			}
		}
	})
}
