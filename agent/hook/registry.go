package hook

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// AnswerMax is how long one call to the registry or a control machine may take.
const AnswerMax = 5 * time.Second

// FetchFile reads a unit file and makes sure that it is the one asked for.
func FetchFile(ctx context.Context, store registry.Records, h unit.Hash) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, AnswerMax)
	defer cancel()
	snapshot, err := store.Range(ctx, registry.Single(registry.FileKey(h)))
	switch {
	case err != nil:
		return nil, fmt.Errorf("fetch unit file %s: %w", h.Short(), err)
	case len(snapshot.Records) == 0:
		return nil, fmt.Errorf("fetch unit file %s: %w; submit the unit again", h.Short(), registry.ErrNotFound)
	}
	content := snapshot.Records[0].Value
	if got := unit.HashOf(content); got != h {
		return nil, fmt.Errorf("fetch unit file %s: %w: its content has the hash %s; submit the unit again", h.Short(), registry.ErrUnreadable, got.Short())
	}
	return content, nil
}

// Signal wakes the goroutine that waits on c, unless a wake-up is pending.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
