package composecmd

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestUnready(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		on     api.UnitState
		waited time.Duration
		why    string
		final  bool
	}{
		{api.UnitState{Active: "active", Since: now}, 0, "", false},
		{api.UnitState{Active: "active", Restarts: 3, Since: now}, 0, "keeps restarting", false},
		{api.UnitState{Active: "active", Restarts: 3, Since: now, Health: "healthy"}, 0, "", false},
		{api.UnitState{Active: "active", Restarts: 3, Since: now.Add(-10 * time.Second)}, 0, "", false},
		{api.UnitState{Active: "activating", Sub: "auto-restart"}, 2 * crashingMax, "keeps restarting", true},
		{api.UnitState{Active: "active", Health: "starting"}, 2 * crashingMax, "is not healthy", false},
		{api.UnitState{Active: "failed", ExitStatus: 3}, 0, "has exited (3)", true},
		{api.UnitState{Active: "inactive"}, 0, "", false},
	} {
		c.on.Reported, c.on.Done = true, 1
		r := replica{Unit: api.Unit{Target: api.TargetLaunched}, on: c.on}
		if why, final := r.unready(now.Add(-c.waited), now); why != c.why || final != c.final {
			t.Errorf("%+v: got %q, %t", c, why, final)
		}
	}
}
