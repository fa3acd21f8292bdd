package apppurge

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/purger"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 200 * time.Millisecond
	// pauseMax is the longest time between two attempts, and between two looks at the clock, which may be set.
	pauseMax = 10 * time.Second
)

// Task continues purges and ends lifetimes.
type Task struct {
	runner.Runner
	Purger purger.Purger
}

// Run works whenever this machine leads, until ctx ends.
func (h Task) Run(ctx context.Context) {
	lifetimes := watcher{Task: h}
	h.Watch(ctx, coalesce, func(workers *runner.Workers) time.Duration {
		view := h.Cache.View()
		for set := range registry.Under[string](view, registry.PurgesPrefix) {
			workers.Start(set, func() { h.drive(ctx, set) })
		}
		return lifetimes.pass(ctx, view)
	})
}

// attemptMax ends an attempt at a machine that hangs.
const attemptMax = 5 * time.Minute

// drive returns when a purge has ended, or ctx does. It tries often at first, and then every pauseMax.
func (h Task) drive(ctx context.Context, set string) {
	since := time.Now()
	var begun registry.Revision
	for ctx.Err() == nil {
		view := h.Cache.View()
		rec, exists := view.Get(registry.PurgeKey(set))
		if !exists {
			return
		}
		if rec.Created != begun {
			begun = rec.Created
			since = time.Now()
		}
		if h.Leads(view) {
			if err := h.attempt(ctx, set); err != nil && ctx.Err() == nil {
				h.Log.Warn("purge not continued", "set", set, "error", err)
			}
		}
		if !backoff.Sleep(ctx, min(coalesce+time.Since(since)/10, pauseMax)) {
			return
		}
	}
}

// attempt deletes nothing unless a fresh snapshot confirms that this machine leads.
func (h Task) attempt(ctx context.Context, set string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptMax)
	defer cancel()
	p, err := h.Fresh(ctx)
	if err != nil || !h.Leads(p.View) {
		return err
	}
	return h.Purger.Continue(ctx, p, set)
}
