package backoff

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"
)

// Backoff is the series of pauses of one retry loop. It is not safe for concurrent use.
type Backoff struct {
	First    time.Duration // the first pause; zero: 100 ms
	Max      time.Duration // the longest pause; zero: 5 s
	NoJitter bool          // false: each pause goes through Jitter
	last     time.Duration
}

// Peek returns the next pause before jitter, without advancing.
func (b *Backoff) Peek() time.Duration {
	return Double(b.last, cmp.Or(b.First, 100*time.Millisecond), cmp.Or(b.Max, 5*time.Second))
}

// Next returns the next pause, and advances.
func (b *Backoff) Next() time.Duration {
	b.last = b.Peek()
	if b.NoJitter {
		return b.last
	}
	return Jitter(b.last)
}

// Wait reports whether the next pause went by before ctx ended.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset goes back to the first pause.
func (b *Backoff) Reset() { b.last = 0 }

// Double returns the pause that follows last, which is zero before the first pause.
func Double(last, first, limit time.Duration) time.Duration { return min(max(2*last, first), limit) }

// Jitter shortens d at random, by up to half. It never lengthens d, so deadlines that count on d hold.
func Jitter(d time.Duration) time.Duration { return d/2 + Random(d/2) }

// Random returns a random time below d, or zero. The clock's nanoseconds are its seed: in a
// simulation, which has a clock of its own, the same happens each time.
func Random(d time.Duration) time.Duration {
	return time.Duration(rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0)).Int64N(int64(max(d, 1))))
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

// SleepToNext is the Sleep of a loop that runs once in each period. All such loops of a process wake
// together, which is much cheaper than one by one. The first pause is shorter than period.
func SleepToNext(ctx context.Context, period time.Duration) bool {
	return Sleep(ctx, UntilNext(period))
}

// UntilNext returns the time until the clock shows a multiple of period: above zero, and at most period.
func UntilNext(period time.Duration) time.Duration {
	now := time.Now()
	return period - now.Sub(now.Truncate(period))
}
