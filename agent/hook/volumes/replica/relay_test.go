package replica

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func TestAuditFindsAnElectionThatTheWatchLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Lossy{Store: mem.New(mem.Options{}), Loses: func(registry.Event) bool { return true }}
		h := New(hook.Env{Reader: store, Machine: "m1", Log: slog.New(slog.DiscardHandler)}, "", "", nil, nil)
		elect := func(primary string) {
			order := registry.Op{Key: registry.ReplicaOrdersOf("m1") + "data",
				Value: registry.Encode(&registry.Dataset{Primary: primary})}
			if _, err := store.Commit(t.Context(), nil, []registry.Op{order}); err != nil {
				t.Fatal(err)
			}
		}
		wantPrimary := func(when, want string) {
			synctest.Wait()
			h.mu.Lock()
			defer h.mu.Unlock()
			if got := h.orders["data"].GetPrimary(); got != want {
				t.Errorf("%s: the holder is %q, want %q", when, got, want)
			}
		}
		elect("m1")
		go h.followOrders(t.Context())
		synctest.Wait()
		elect("m2")
		wantPrimary("before the audit", "m1")
		time.Sleep(2 * registry.AuditTime)
		wantPrimary("after the audit", "m2")
	})
}

// switchedReader is a registry that can be replaced without ending its watches.
type switchedReader struct{ current atomic.Pointer[mem.Store] }

func (s *switchedReader) List(
	ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part),
) error {
	return s.current.Load().List(ctx, r, how, each)
}

func (s *switchedReader) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	return s.current.Load().Watch(ctx, r, after)
}

func (s *switchedReader) Progress(ctx context.Context) error { return s.current.Load().Progress(ctx) }

func TestOrdersAreFollowedAfterARestoreThatTheAgentMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &switchedReader{}
		h := New(hook.Env{Reader: reader, Machine: "m1", Log: slog.New(slog.DiscardHandler)}, "", "", nil, nil)
		order := func(datasets ...string) {
			for _, name := range datasets {
				op := registry.Op{Key: registry.ReplicaOrdersOf("m1") + name,
					Value: registry.Encode(&registry.Dataset{Primary: "m1"})}
				if _, err := reader.current.Load().Commit(t.Context(), nil, []registry.Op{op}); err != nil {
					t.Fatal(err)
				}
			}
		}
		reader.current.Store(mem.New(mem.Options{}))
		order("kept", "lost")
		go h.followOrders(t.Context())
		synctest.Wait()

		reader.current.Store(mem.New(mem.Options{}))
		order("kept")
		time.Sleep(2 * registry.AuditTime)
		order("new")
		synctest.Wait()

		h.mu.Lock()
		defer h.mu.Unlock()
		got := slices.Sorted(maps.Keys(h.orders))
		if want := []string{"kept", "new"}; !slices.Equal(got, want) || !h.listed {
			t.Errorf("the orders are %v, listed is %v; want %v, true", got, h.listed, want)
		}
	})
}
