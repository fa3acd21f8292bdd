package agent

import (
	"context"
	"sync"
	"time"
)

// barrier holds the starts of a round back until its files are written.
type barrier struct {
	mu      sync.Mutex
	writing int
	open    chan struct{}
}

func newBarrier(units int) *barrier {
	return &barrier{writing: units, open: make(chan struct{})}
}

// written says that one unit has nothing more to write. Call it once for each.
func (g *barrier) written() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.writing--; g.writing == 0 {
		close(g.open)
	}
}

// await waits for the others, but not for one that hangs.
func (g *barrier) await(ctx context.Context) {
	t := time.NewTimer(writeMax)
	defer t.Stop()
	select {
	case <-g.open:
	case <-t.C:
	case <-ctx.Done():
	}
}
