package apppurge

import (
	"cmp"
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/purge"
)

// watcher follows the lifetimes.
type watcher struct {
	Task
	watched map[string]watched // by set
}

// watched keeps a pass from reading all units for each lifetime.
type watched struct {
	checked registry.Revision // of the set's record, when the lifetime was last found to be valid for it
	retry   time.Time         // no step is tried before
}

// pass looks at each lifetime, and returns the time until the next pass is due; 0: none is.
func (w *watcher) pass(ctx context.Context, view registry.View) (wait time.Duration) {
	before := w.watched
	w.watched = map[string]watched{}
	for set, rec := range registry.Under[string](view, registry.LifetimesPrefix) {
		l, err := registry.Decode[registry.Lifetime](rec)
		if err != nil || l.Epoch != purge.EpochOf(view) || !w.Leads(view) {
			continue
		}
		one := before[set]
		record, precondition, _ := apps.Read(view, set) // one that can't be read has no release under way
		_, left := purge.TermOf(view, set, l).Next(w.Now())
		isDue := left <= 0 && !apps.IsBusy(record)
		if (isDue || one.checked != precondition.Modified) && time.Now().After(one.retry) {
			one = w.look(ctx, set, precondition.Modified)
		}
		w.watched[set] = one
		if wait = cmp.Or(wait, pauseMax); left > 0 {
			wait = min(wait, left)
		}
	}
	return wait
}

// look takes a lifetime's next step, if one is due.
func (w *watcher) look(ctx context.Context, set string, record registry.Revision) watched {
	isRefused, err := w.Purger.StepLifetime(ctx, set)
	if err != nil && ctx.Err() == nil {
		w.Log.Warn("lifetime not checked", "set", set, "error", err)
	}
	if err != nil || isRefused {
		return watched{retry: time.Now().Add(pauseMax)}
	}
	return watched{checked: record}
}
