package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A worker often inherits the check of its web image. A release must not wait ten minutes for that.
func TestACheckThatGuardsNothingIsIgnoredInAGracePeriod(t *testing.T) {
	for option, want := range map[string]string{"": "", "MustBeHealthy=yes": "starting"} {
		w := newWorld(t, "machine m1\nunit db.service launched")
		w.extendFile("db.service", "[X-Compose]\nService=db\n"+option)
		inGrace := &registry.Observed{Active: "active", Health: "starting", HealthReason: "exit 1"}
		w.put(registry.ObservedKey("m1", "db.service"), inGrace)
		x := w.index(nil)
		w.feed(x, start)
		if got := x.Files.Report(x.Records.Unit("db.service"), "m1").GetHealth(); got != want {
			t.Errorf("with %q, the health is %q, want %q", option, got, want)
		}
	}
}
