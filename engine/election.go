package engine

import (
	"context"
	"errors"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// campaign waits until this engine leads, which it does only if it is not below the minimum version.
func (e *Engine) campaign(ctx context.Context, me *registry.Leader) (*registry.Leadership, error) {
	for {
		sameMinVersion := e.awaitAdmission(ctx, version.Number(me.Release))
		waiting, stop := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() {
			e.awaitOtherMinVersion(waiting, sameMinVersion)
			stop()
		})
		leadership, err := registry.Campaign(waiting, e.config.Store, me, e.timing.Lease, e.timing.KeepAlive,
			e.log, sameMinVersion)
		stop()
		watching.Wait()
		if leadership != nil || ctx.Err() != nil || !errors.Is(err, context.Canceled) {
			return leadership, err
		}
	}
}

// awaitAdmission waits while this program is below the minimum version. The copy may be behind, so it returns
// the condition that the minimum version is still the same.
func (e *Engine) awaitAdmission(ctx context.Context, own version.Number) registry.Precondition {
	for isFirst := true; ; isFirst = false {
		changed := e.config.Cache.Changed()
		view := e.config.Cache.View()
		tooOld := version.Check(own, version.MinVersion(view))
		if tooOld == nil || ctx.Err() != nil {
			return view.Unchanged(registry.MinVersionKey)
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

// awaitOtherMinVersion returns when sameMinVersion no longer holds, or ctx ends.
func (e *Engine) awaitOtherMinVersion(ctx context.Context, sameMinVersion registry.Precondition) {
	for ctx.Err() == nil {
		changed := e.config.Cache.Changed()
		if e.config.Cache.View().Unchanged(registry.MinVersionKey) != sameMinVersion {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}
