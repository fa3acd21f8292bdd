package web

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestCPUTakesTwoReadingsOfOneRun(t *testing.T) {
	var m meter
	for _, step := range []struct {
		name        string
		uptime, cpu time.Duration
		want        use
	}{
		{"the first", 10, 5, use{Memory: 7}},
		{"the second", 14, 7, use{0.5, true, 7}},
		{"after a restart", 18, 1, use{Memory: 7}},
		{"after a reboot", 3, 2, use{Memory: 7}},
		{"at rest", 6, 2, use{0, true, 7}},
	} {
		units := []api.UnitUsage{{Unit: "a.service", CPU: step.cpu, Memory: 7}}
		got := m.take([]api.Usage{{Machine: "m1", Uptime: step.uptime, Units: units}})[place{"a.service", "m1"}]
		if got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}
