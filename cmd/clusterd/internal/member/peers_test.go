package member

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestAddressOfTheLastMomentIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, log := mem.New(mem.Options{}), slog.New(slog.DiscardHandler)
		copied := registry.NewCache(store, []registry.Range{registry.Everything()}, log)
		go copied.Run(t.Context())
		p := &Peers{Self: &identity.Store{DataDir: t.TempDir(), Identity: &identity.Identity{}}, Gossip: &gossip.Gossip{}, Log: log}
		ctx, stop := context.WithCancel(t.Context())
		go p.Follow(ctx, copied)
		synctest.Wait()

		moved := &registry.Member{Promoted: true, Gate: "10.0.0.92:7422"}
		if _, err := store.Commit(ctx, nil, []registry.Op{{Key: registry.MemberKey("other"), Value: registry.Encode(moved)}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		stop()
		synctest.Wait()
		if gates := p.Self.Snapshot().Gates; !slices.Equal(gates, []string{moved.Gate}) {
			t.Errorf("the next start would ask %q, want %s", gates, moved.Gate)
		}
	})
}
