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
	restarted := func(times uint32, after time.Duration) api.UnitState {
		return api.UnitState{Active: "active", Restarts: times, Since: then, PreviousRun: after}
	}
	renewed := func(active, sub string) api.UnitState {
		return api.UnitState{Active: active, Sub: sub, Restarts: 9, Since: then, PreviousRun: time.Minute, Repeats: true}
	}
	killed := func(pause time.Duration) api.UnitState {
		return api.UnitState{Active: "active", OOMKills: 5, LastOOM: then, OOMPause: pause}
	}
	activating := api.UnitState{Active: "activating", Sub: "start-pre", Since: then, WaitingSince: then}
	dead := api.UnitState{Active: "inactive", DeadSince: then}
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
		{"a first restart may begin a loop", restarted(1, time.Second), time.Second, busy},
		{"or not", restarted(1, time.Second), 25 * time.Second, well},
		{"a second one does", restarted(2, time.Second), time.Second, problem},
		{"a crash a week is no loop", restarted(9, 7*24*time.Hour), 25 * time.Second, well},
		{"nor is a worker that renews itself", renewed("active", "running"), time.Second, well},
		{"and pauses between its runs", renewed("activating", "auto-restart"), time.Second, well},
		{"a single kill for memory", killed(0), time.Second, well},
		{"repeated kills", killed(time.Second), time.Minute, problem},
		{"have ended", killed(time.Second), 3 * time.Minute, well},
		{"a slow leak needs more evidence", killed(10 * time.Minute), 20 * time.Minute, problem},
		{"systemd starts a service", activating, 10 * time.Second, well},
		{"slowly", activating, 20 * time.Second, busy},
		{"or never", activating, 6 * time.Minute, problem},
		{"a job is at work", api.UnitState{Active: "activating", Since: then}, time.Hour, well},
		{"a service has just ended", dead, time.Second, well},
		{"and stays dead", dead, 5 * time.Second, problem},
	} {
		units := []api.Unit{{Name: "a.service", States: []api.UnitState{row.state}}}
		if got := Verdict(Groups(List(nil, units, then.Add(row.age)), 5)); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}
