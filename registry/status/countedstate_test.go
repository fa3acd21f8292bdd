package status

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// The alert UnitsFailed is all that tells Prometheus of a unit that can't be started.
func TestWaitWithoutEndCountsAsFailed(t *testing.T) {
	for reason, want := range map[string]string{
		registry.Pulling + "shop":              "activating",
		registry.ReasonAwaits + "db.service":   "activating",
		registry.ReasonHeld + "rows":           "failed",
		registry.ReasonOvertaken:               "failed",
		"waits for volume rows: no space left": "failed",
	} {
		if got := CountedState(api.UnitState{Reported: true, Active: "inactive", Reason: reason}); got != want {
			t.Errorf("%s: %s, want %s", reason, got, want)
		}
	}
}
