package statustest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// View returns the view of a cluster store that has some records.
func View(t *testing.T, records ...registry.Op) registry.View {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	store := mem.New(mem.Options{})
	if _, err := store.Commit(ctx, nil, records); err != nil {
		t.Fatal(err)
	}
	cache := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = cache.Run(ctx) // its only error is ctx's
	}()
	err := cache.Fresh(ctx)
	cancel()
	<-done
	if err != nil {
		t.Fatal(err)
	}
	return cache.View()
}
