package restic

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// lockWaitMax is longer than the 30 minutes after which restic calls a dead machine's lock stale.
	lockWaitMax = 40 * time.Minute
	// readsMax allows for a prune that removes snapshots, indexes and packs in turn, and one more.
	readsMax = 5
)

// ErrLocked says that another process has a lock on the repository.
var ErrLocked = errors.New("the repository is locked")

// errVanished says that restic has missed a file that it had found listed.
var errVanished = errors.New("a file of the repository is missing")

// whenUnlocked repeats a write for as long as a prune has the repository.
func (r *Repository) whenUnlocked(ctx context.Context, write func() error) error {
	var pause time.Duration
	for end := time.Now().Add(lockWaitMax); ; {
		if err := write(); !errors.Is(err, ErrLocked) || time.Now().After(end) {
			return err
		}
		pause = backoff.Double(pause, time.Second, 30*time.Second)
		backoff.Sleep(ctx, pause) // if ctx ends, so does Unlock
		if err := r.Unlock(ctx); err != nil {
			return err
		}
	}
}

// despitePrune repeats a read whose files a prune has replaced; reset undoes an attempt. Reads take
// no lock, so that they need no right to write, and don't wait for the lock of a machine that is lost.
func (r *Repository) despitePrune(ctx context.Context, in invocation, reset func() error) error {
	in.endsAtVanished = true
	for attempt := 1; ; attempt++ {
		if err := r.execute(ctx, in); !errors.Is(err, errVanished) || attempt == readsMax {
			return err
		}
		if err := reset(); err != nil {
			return err
		}
	}
}
