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
		said := func() string {
			o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, web))
			must(t, err)
			return o.GetHealth() + ": " + o.GetHealthReason()
		}
		news <- Health{Status: "starting"} // before anybody wants the unit here
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("started", said(), "starting: ")
		news <- Health{Status: "unhealthy", Why: "exit 7"}
		w.settle()
		w.want("broken", said(), "unhealthy: exit 7")
		w.assign(web, "v1", registry.Target_LOADED, 2)
		w.settle()
		w.want("stopped", said(), ": ")
		news <- Health{}
		w.assign(web, "v1", registry.Target_LAUNCHED, 3)
		w.settle()
		w.want("started again", said(), ": ")
	})
}
