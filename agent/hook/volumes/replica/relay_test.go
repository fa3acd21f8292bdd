package replica

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/mem"
	"github.com/clusterd/clusterd/registry/storetest"
)

func TestAuditFindsAnElectionThatTheWatchLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Lossy{Store: mem.New(mem.Options{}), Loses: func(registry.Event) bool { return true }}
		h := New(hook.Env{Reader: store, Machine: "m1", Log: slog.New(slog.DiscardHandler)}, "", "", nil, nil)
		elect := func(holder string) {
			order := registry.Op{Key: registry.CopyOrdersOf("m1") + "data", Value: registry.Encode(&registry.Dataset{Holder: holder})}
			if _, err := store.Commit(t.Context(), nil, []registry.Op{order}); err != nil {
				t.Fatal(err)
			}
		}
		wantHolder := func(when, want string) {
			synctest.Wait()
			h.mu.Lock()
			defer h.mu.Unlock()
			if got := h.orders["data"].GetHolder(); got != want {
				t.Errorf("%s: the holder is %q, want %q", when, got, want)
			}
		}
		elect("m1")
		go h.followOrders(t.Context())
		synctest.Wait()
		elect("m2")
		wantHolder("before the audit", "m1")
		time.Sleep(2 * registry.AuditTime)
		wantHolder("after the audit", "m2")
	})
}
