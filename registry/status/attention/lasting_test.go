package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestTimeBeginsAndEndsProblems(t *testing.T) {
	const well = "all is well"
	const busy = "work is in progress"
	const problem = "1 problem needs attention"
	then := time.Unix(1700000000, 0)
	waiting := api.UnitState{Reason: "waits for volume a", ReasonKind: registry.KindWait, WaitingSince: then}
	crashed := func(after time.Duration) api.UnitState {
		return api.UnitState{Active: "active", Restarts: 9, Since: then, PreviousRun: after}
	}
	for _, row := range []struct {
		name  string
		state api.UnitState
		age   time.Duration
		want  string
	}{
		{"a start waits", waiting, 4 * time.Minute, busy},
		{"and is stuck", waiting, 6 * time.Minute, problem},
		{"no check ever passes", api.UnitState{Active: "active", Health: "starting", Since: then}, time.Hour, problem},
		{"a crash loop may go on", crashed(time.Second), 10 * time.Second, problem},
		{"and has ended", crashed(time.Second), 25 * time.Second, well},
		{"a slow one needs more evidence", crashed(2 * time.Minute), 3 * time.Minute, problem},
		{"as does one that was not measured", crashed(0), 9 * time.Minute, problem},
	} {
		units := []api.Unit{{Name: "a.service", States: []api.UnitState{row.state}}}
		if got := Verdict(Groups(List(nil, units, then.Add(row.age)), 5), 0); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}
