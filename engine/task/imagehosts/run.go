package imagehosts

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	passPause = 200 * time.Millisecond
	// usersEvery is the least time between two searches through all units. In a large cluster it is
	// costShare times what the last search took, and so is the pause between passes.
	usersEvery = 5 * time.Second
	costShare  = 100
	commitMax  = 10 * time.Second
)

// Run carries out plans until ctx ends. Each write has the leader's guard.
func Run(
	ctx context.Context, copied *registry.Cache, store registry.Records, leads registry.Precondition, log *slog.Logger,
) {
	files, missing := status.NewFiles(), map[registry.MachineID]time.Time{}
	var searchAt time.Time
	for pause := time.Duration(0); backoff.Sleep(ctx, pause); {
		changed, now := copied.Changed(), time.Now()
		s := State{Snapshot: status.New(copied.View(), files, status.Health{}, now)}
		if s.View.Revision() == 0 { // the copy is still being listed, and may lack the users of images
			pause = passPause
			continue
		}
		var again <-chan time.Time
		for ops := range slices.Chunk(PlanStandbys(s.View), registry.OpsMin-2) {
			commit(ctx, store, leads, []Change{{Precondition: s.View.Unchanged(registry.ClusterKey), Ops: ops}}, log)
			again = time.After(usersEvery)
		}
		if _, inUse := s.View.Get(registry.ImagesInUseKey); inUse {
			silent := map[registry.MachineID]time.Time{}
			s.Silent = func(m registry.MachineID) time.Duration {
				if silent[m] = missing[m]; silent[m].IsZero() {
					silent[m] = now
				}
				return now.Sub(silent[m])
			}
			if now.After(searchAt) {
				s.Users = images.Users(s.Snapshot, images.Records(s.View))
				unmarked := PlanGivenUp(s.Snapshot)
				searchAt = time.Now().Add(max(usersEvery, costShare*time.Since(now)))
				commit(ctx, store, leads, unmarked, log)
			}
			began := time.Now()
			changes := Plan(s)
			pause, missing, again = costShare/10*time.Since(began), silent, time.After(usersEvery)
			commit(ctx, store, leads, changes, log)
		}
		pause = max(pause, passPause)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// commit leaves what fails to the next pass.
func commit(
	ctx context.Context, store registry.Records, leads registry.Precondition, changes []Change, log *slog.Logger,
) {
	for _, c := range changes {
		limited, cancel := context.WithTimeout(ctx, commitMax)
		_, err := store.Commit(limited, []registry.Precondition{leads, c.Precondition}, c.Ops)
		switch cancel(); {
		case err == nil && c.Note != "":
			log.Info(c.Note, "image", c.Image)
		case err != nil && !errors.Is(err, registry.ErrPrecondition):
			log.Debug("hosts of images not written", "error", err)
			return
		}
	}
}
