package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestSlowStartIsWorkInProgress(t *testing.T) {
	now := time.Now()
	for since, want := range map[time.Duration]string{time.Second: "all is well", time.Minute: "work is in progress"} {
		state := api.UnitState{Active: "active", Sub: "running", Health: "starting", Since: now.Add(-since)}
		units := []api.Unit{{Name: "broker.service", Known: true, States: []api.UnitState{state}}}
		if got := Verdict(Groups(List(nil, units, now), 5)); got != want {
			t.Errorf("after %v without a passed check: got %q, want %q", since, got, want)
		}
	}
}
