package engine

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/protection"
)

// campaign waits until this engine leads. It replaces a leader that is too old for the cluster's
// protections: a released engine stands for election whatever the registry says.
func (e *Engine) campaign(ctx context.Context, me *registry.Leader) (*registry.Leadership, error) {
	for {
		waiting, stop := context.WithCancel(ctx)
		found := make(chan registry.Revision)
		go func() {
			elected := e.awaitUnfitLeader(waiting)
			stop()
			found <- elected
		}()
		leadership, err := registry.Campaign(waiting, e.config.Store, me, e.timing.Lease, e.timing.KeepAlive, e.log)
		stop()
		elected := <-found
		if leadership != nil || elected == 0 || ctx.Err() != nil {
			return leadership, err
		}
		leadership, err = registry.Depose(ctx, e.config.Store, elected, me, e.timing.Lease, e.timing.KeepAlive, e.log)
		if leadership != nil {
			e.log.Warn("leader replaced", "reason", "its clusterd is too old for this cluster's protections")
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

// awaitUnfitLeader returns the revision at which such a leader was elected; 0 when ctx ends.
func (e *Engine) awaitUnfitLeader(ctx context.Context) registry.Revision {
	for ctx.Err() == nil {
		changed, view := e.config.Copy.Changed(), e.config.Copy.View()
		leader := feature.OfLeader(registry.Lookup[registry.Leader](view, registry.LeaderKey))
		if !leader.Has(protection.OfLeaders) {
			if protection.NewGaps(view).OfControl(leader) != 0 {
				rec, _ := view.Get(registry.LeaderKey)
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
