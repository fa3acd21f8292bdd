package registry

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	backoffFirst = 100 * time.Millisecond
	backoffLast  = 5 * time.Second
)

// Backoff spaces repeated tries: each pause is up to twice as long as the one
// before it, at random, so that machines don't come back all at once.
type Backoff struct{ next time.Duration }

func (b *Backoff) Reset() { b.next = 0 }

// lasts is true once, after about a second: a problem that ends sooner needs no attention.
func (b *Backoff) lasts() bool { return b.next == 8*backoffFirst }

func (b *Backoff) Wait(ctx context.Context) {
	b.next = min(max(b.next*2, backoffFirst), backoffLast)
	Sleep(ctx, b.next/2+Jitter(b.next/2))
}

// Sleep reports whether d went by before ctx ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Jitter is a random time below d, so that machines don't all do something at once. The
// clock's nanoseconds are its seed: in a simulation, which has a clock of its own, the
// same happens each time.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0)).Int64N(int64(max(d, 1))))
}
