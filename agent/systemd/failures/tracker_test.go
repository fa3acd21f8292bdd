package failures

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestFailuresBeginAndEnd(t *testing.T) {
	var tracker Tracker
	for _, step := range []struct {
		name    string
		seconds int64
		status  Status
		want    string
	}{
		{"a loop from before clusterd's start is over", 0, Status{Active: "active", Restarts: 70}, ""},
		{"an upgrade restarts it", 5, Status{Active: "active", Restarts: 71}, ""},
		{"so does somebody else, later", 50, Status{Active: "active", Restarts: 73}, ""},
		{"a third restart in a row is a loop", 60, Status{Active: "active", Restarts: 74}, "a.service=restarts"},
		{"it lasts while the service runs", 80, Status{Active: "active", Restarts: 74}, "a.service=restarts"},
		{"and ends after a pause", 90, Status{Active: "active", Restarts: 74}, ""},
		{"a fast loop is seen at once", 92, Status{Active: "activating", Restarts: 94}, "a.service=restarts"},
		{"a start by hand ends it", 94, Status{Active: "active"}, ""},
		{"systemd has given up", 96, Status{Active: "failed", Result: "exit-code"}, "a.service=exit-code"},
		{"an unused service is well", 98, Status{Active: "inactive"}, ""},
	} {
		failed := tracker.Note(map[unit.Name]Status{"a.service": step.status}, time.Unix(1e9+step.seconds, 0))
		stored := registry.FailedServicesIn(map[string]string{registry.FactFailedServices: failed.String()})
		if got := stored.String(); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
