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

func TestReplacingOlderLeadersSettlesAndMovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nunit web.service launched Image=app\nunit all.service launched Image=app Global=yes")
		first := w.run(w.store, "m9", nil)
		w.elapse(2)
		first.stop()
		w.say("machine m2\ntrust **")
		var older sync.WaitGroup
		t.Cleanup(older.Wait)
		older.Go(func() { w.standAsOlder(t.Context(), "m1") })
		older.Go(func() { w.standAsOlder(t.Context(), "m2") })

		settles := func(about string, upgraded bool) {
			t.Helper()
			w.elapse(15)
			elected := w.records(registry.Single(registry.LeaderKey))
			w.elapse(60)
			later := w.records(registry.Single(registry.LeaderKey))
			if len(elected)+len(later) != 2 || later[0].Created != elected[0].Created {
				t.Fatalf("%s: the leader was %v, and is %v", about, elected, later)
			}
			if leader, _ := registry.Decode[registry.Leader](later[0]); leader.GetProtects() != upgraded {
				t.Errorf("%s: the leader is %v", about, leader)
			}
			if got := w.versions(); got != "m1/all g1, m1/web g1" {
				t.Errorf("%s: the assignments are %q", about, got)
			}
		}
		for range 2 {
			settles("no upgraded engine", false)
			a, b := w.run(w.store, "m8", nil), w.run(w.store, "m9", nil)
			settles("two start at once", true)
			if b.leading.Load() {
				a, b = b, a
			}
			a.stop()
			settles("the leading one has stopped", true)
			b.stop()
		}
	})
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
