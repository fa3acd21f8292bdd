package unitstatus

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// The alert UnitsFailed is all that tells Prometheus of a unit that can't be started.
func TestWaitWithoutEndCountsAsFailed(t *testing.T) {
	for kind, want := range map[registry.ReasonKind]string{
		registry.KindPull:       "activating",
		registry.KindDependency: "activating",
		registry.KindRestore:    "failed",
		registry.KindOvertaken:  "failed",
		registry.KindWait:       "failed",
	} {
		state := api.UnitState{Reported: true, Active: "inactive", Reason: "any words", ReasonKind: kind}
		if got := CountedState(state); got != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
	}
}
