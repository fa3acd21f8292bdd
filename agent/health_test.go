package agent

import (
	"context"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestHealthIsReported: what a check says is reported with the unit, and
// is over when that stops.
func TestHealthIsReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		news := make(chan Health)
		w.checks = func(ctx context.Context, changed func(unit.Name, Health)) {
			for {
				select {
				case <-ctx.Done():
					return
				case h := <-news:
					changed(web, h)
				}
			}
		}
		w.start()
		defer func() { _ = w.stop() }()
		news <- Health{Status: "starting"} // before anybody wants the unit here
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("started", w.health(web), "starting: ")
		news <- Health{Status: "unhealthy", Why: "exit 7"}
		w.settle()
		w.want("broken", w.health(web), "unhealthy: exit 7")
		w.assign(web, "v1", registry.Target_LOADED, 2)
		w.settle()
		w.want("stopped", w.health(web), ": ")
		news <- Health{}
		w.assign(web, "v1", registry.Target_LAUNCHED, 3)
		w.settle()
		w.want("started again", w.health(web), ": ")
	})
}

// An active unit whose report has no health counts as serving.
func TestRestartedAgentReportsNothingBeforeTheChecksAreRead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.checks = func(_ context.Context, changed func(unit.Name, Health)) { changed(web, Health{Status: "unhealthy"}) }
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.start()
		_ = w.stop()
		read := make(chan Health)
		w.listed = make(chan struct{})
		w.checks = func(_ context.Context, changed func(unit.Name, Health)) {
			changed(web, <-read)
			close(w.listed)
		}
		w.start()
		defer func() { _ = w.stop() }()
		w.want("before the checks are read", w.health(web), "unhealthy: ")
		read <- Health{Status: "healthy"}
		w.settle()
		w.want("afterwards", w.health(web), "healthy: ")
	})
}

// health is what the registry has of a unit's check.
func (w *world) health(u unit.Name) string {
	o, _, err := readRecord[registry.Observed](w.t.Context(), w.store, registry.ObservedKey(me, u))
	must(w.t, err)
	return o.GetHealth() + ": " + o.GetHealthReason()
}
