package await

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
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
		if got := survivedAt(api.Unit{States: c.states}, now, true).Sub(now); got != c.want {
			t.Errorf("%s: waits %v, want %v", c.name, got, c.want)
		}
	}
	first := api.Unit{States: []api.UnitState{{Assigned: api.TargetLaunched, Since: now, Health: "healthy"}}}
	if got := survivedAt(first, now, false).Sub(now); got != diesAtOnce {
		t.Errorf("health in a run's first report: waits %v, want %v", got, diesAtOnce)
	}
}

// BenchmarkWait100000 is clusterctl's own time for a start whose units become active one by one.
func BenchmarkWait100000(b *testing.B) {
	goals := make([]deploy.Goal, 100_000)
	for i := range goals {
		goals[i] = deploy.Goal{Verb: deploy.VerbStart, Name: unit.Name(fmt.Sprintf("web@%d.service", i)), Generation: 3}
	}
	active := []api.UnitState{apitest.State(apitest.M1, "launched", "active", "running", 3)}
	for b.Loop() {
		updates := make(chan Update, len(goals))
		for _, g := range goals {
			updates <- Update{Unit: api.Unit{Name: g.Name, Known: true, Generation: 3, Target: "launched", States: active}}
		}
		if err := newWaiter(cli.NewWithClient(nil, nil, io.Discard), "start", goals, 0).loop(b.Context(), nil, updates); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(goals)*b.N)/b.Elapsed().Seconds(), "units/s")
}
