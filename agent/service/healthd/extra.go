package healthd

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// serveExtra runs the extra checks that clusterd asks for, until ctx ends.
func (k *Checker) serveExtra(ctx context.Context) {
	pauses := backoff.Backoff{First: time.Second, Max: time.Minute, NoJitter: true}
	for {
		err := extra.Serve(ctx, k.Dir.Health().Socket(), k.checkExtra)
		if ctx.Err() != nil {
			return
		}
		k.Log.Warn("no extra checks are run, so no new version settles", "error", err)
		pauses.Wait(ctx)
	}
}

// checkExtra runs a unit's HealthCheck= and the checks of its containers, up to the first that fails.
func (k *Checker) checkExtra(unit string) extra.Result {
	r, hasProbe := k.TryProbe(unit)
	if r.Failure != "" {
		return r
	}
	if !hasProbe {
		r.Failure = "its container does not run"
	}
	for _, w := range k.ofUnit(unit) {
		c := w.container
		r.GracePeriod = c.Health.GracePeriod(time.Since(c.Created))
		r.Retries = c.Health.Retries
		w.running.Lock()
		r.Failure = health.State{Log: []health.Result{healthcheck.Try(k.Dir, c)}}.Why()
		w.running.Unlock()
		if r.Failure != "" {
			break
		}
	}
	return r
}

func (k *Checker) ofUnit(unit string) (own []*watched) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, w := range k.watched {
		if w.container.Unit == unit && w.container.Live.Alive() {
			own = append(own, w)
		}
	}
	return own
}
