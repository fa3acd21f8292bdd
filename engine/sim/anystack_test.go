package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// TestAnyStackSettles updates random services, with elections, and may supersede a release half way.
//
//test:norace it simulates many clusters
func TestAnyStackSettles(t *testing.T) {
	settleStories(30, []uint64{109873338}, anyStack).Run(t)
}

func anyStack(w *world, r dice) {
	w.project.recovery = r.upTo(2 * time.Second)
	app := make(stack, 3)
	for i := range app {
		app[i] = randomLayer(r, fmt.Sprint("level", i))
	}
	w.deploy(app, good)
	if r.sometimes(3) {
		w.release(app.files("superseded."), registry.ReleasePhase_RELEASE_FORWARD, r.upTo(app.leastDuration()))
	}
	for range r.IntN(3) {
		w.after(r.upTo(3*settleTime), w.deposeLeader)
	}
	want, bad := good, r.IntN(2*len(app))
	if bad < len(app) && app[bad].shape != oneshot {
		want, app = rolledBack, app.with(bad, lifetime(r))
	}
	u := w.deploy(app, want)
	for i, l := range app {
		if l.shape == oneshot {
			w.expectSettledAt(u.first[l.name], app[:i], u)
		} else if u.fewest[l.name] < min(1, l.shape.available()) {
			w.broken("no copy of %s serves: %v: %v", l.name, app, u)
		}
	}
	if want == good {
		w.expectSettledAt(u.ended, app, u)
	}
}

func randomLayer(r dice, name string) layer {
	l := layer{name: name, shape: pick(r, single, oneshot, startsFirst, instances, instances, numbered, global), does: pick(r, checked, checked, notifies, "runs")}
	if l.shape == instances {
		l.options = pick(r, "", "MinAvailable=1\n", "UpdateOrder=start-first\n")
	}
	return l
}

// leastDuration is a time within which no update of a stack ends.
func (s stack) leastDuration() time.Duration {
	least := time.Nanosecond
	for _, l := range s {
		if l.shape != oneshot {
			least = max(least, time.Duration(min(2, l.shape.copies()))*watchedMin)
		}
	}
	return least
}

// expectSettledAt checks that all copies of some services were watched in full by a time; zero: never mind.
func (w *world) expectSettledAt(at time.Duration, s stack, u update) {
	for _, l := range s {
		if at == 0 || l.shape == oneshot {
			continue
		}
		if since, all := u.all[l.name]; !all || at-since < watchedMin {
			w.broken("%s has not settled after %v: %v: %v", l.name, at, s, u)
		}
	}
}
