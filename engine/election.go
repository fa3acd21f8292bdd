package engine

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/registry/protection"
)

// campaign waits until this engine leads. It replaces a leader that is too old for the cluster's
// protections or floor: a released engine stands for election whatever the registry says.
func (e *Engine) campaign(ctx context.Context, me *registry.Leader) (*registry.Leadership, error) {
	lease := e.timing.Lease
	keepAlive := e.timing.KeepAlive
	for {
		sameFloor := e.awaitAdmission(ctx, feature.OfLeader(me))
		waiting, stop := context.WithCancel(ctx)
		found := make(chan registry.Revision)
		go func() {
			elected := e.awaitUnfitLeader(waiting, sameFloor)
			stop()
			found <- elected
		}()
		leadership, err := registry.Campaign(waiting, e.config.Store, me, lease, keepAlive, e.log, sameFloor)
		stop()
		elected := <-found
		if leadership != nil || ctx.Err() != nil || !errors.Is(err, context.Canceled) {
			return leadership, err
		}
		if elected == 0 { // the floor has changed
			continue
		}
		leadership, err = registry.Depose(ctx, e.config.Store, elected, me, lease, keepAlive, e.log, sameFloor)
		if leadership != nil {
			e.log.Warn("leader replaced", "reason", "its clusterd is too old for this cluster's protections or floor")
			return leadership, nil
		}
		e.log.Debug("older leader not replaced", "error", err)
		backoff.Sleep(ctx, deposePause)
	}
}

const (
	deposePause = 100 * time.Millisecond // for the copy to show who has won
	judgePause  = time.Second            // judging an older leader reads all machines and grants
)

// awaitAdmission waits while this program is below the floor. The copy may be behind, so it returns
// the condition that the floor is still the same.
func (e *Engine) awaitAdmission(ctx context.Context, own feature.Number) registry.Guard {
	for isFirst := true; ; isFirst = false {
		changed := e.config.Copy.Changed()
		view := e.config.Copy.View()
		tooOld := floor.Check(own, floor.Of(view))
		if tooOld == nil || ctx.Err() != nil {
			return view.Unchanged(registry.FloorKey)
		}
		if isFirst {
			e.log.Warn("engine does not stand for election", "error", tooOld)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// awaitUnfitLeader returns the revision at which such a leader was elected; 0 when ctx ends, or
// when sameFloor no longer holds.
func (e *Engine) awaitUnfitLeader(ctx context.Context, sameFloor registry.Guard) registry.Revision {
	for ctx.Err() == nil {
		changed, view := e.config.Copy.Changed(), e.config.Copy.View()
		if view.Unchanged(registry.FloorKey) != sameFloor {
			return 0
		}
		rec, _ := view.Get(registry.LeaderKey)
		leader := feature.OfLeader(registry.Lookup[registry.Leader](view, registry.LeaderKey))
		if floor.Check(leader, floor.Of(view)) != nil {
			return rec.Created
		}
		if !leader.Has(protection.OfLeaders) {
			if protection.NewGaps(view).OfControl(leader) != 0 {
				return rec.Created
			}
			backoff.Sleep(ctx, judgePause)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return 0
}
