package await

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestSurvivedAt(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	for _, c := range []struct {
		name   string
		states []api.UnitState
		want   time.Duration
	}{
		{"counted from the program's start", []api.UnitState{{Since: now.Add(-10 * ms)}}, 140 * ms},
		{"the machine's clock is behind", []api.UnitState{{Since: now.Add(-time.Hour)}}, 125 * ms},
		{"the machine's clock is ahead", []api.UnitState{{Since: now.Add(time.Hour)}}, 150 * ms},
		{"it said that it is ready", []api.UnitState{{Since: now, Ready: true}}, 0},
		{"it is healthy", []api.UnitState{{Since: now, Health: "healthy"}}, 0},
		{"one copy is not healthy yet", []api.UnitState{{Since: now, Health: "starting"}, {Since: now, Health: "healthy"}}, 150 * ms},
	} {
		for i := range c.states {
			c.states[i].Assigned = api.TargetLaunched
		}
		if got := survivedAt(api.Unit{States: c.states}, now).Sub(now); got != c.want {
			t.Errorf("%s: waits %v, want %v", c.name, got, c.want)
		}
	}
}
