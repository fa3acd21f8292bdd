package storetest

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// Lossy is a store whose watches report progress in place of some events.
type Lossy struct {
	registry.Store
	Loses func(registry.Event) bool // called from the goroutine of each watch
}

// Watch implements registry.Watcher.
func (s Lossy) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	out := make(chan registry.Changes)
	go func() {
		defer close(out)
		for c := range s.Store.Watch(ctx, r, after) {
			c.Events = slices.DeleteFunc(slices.Clone(c.Events), s.Loses)
			select {
			case out <- c:
			case <-ctx.Done():
			}
		}
	}()
	return out
}
