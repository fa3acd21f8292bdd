package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// TestGoalOfAnUpdate: a new version that started isn't good yet.
func TestGoalOfAnUpdate(t *testing.T) {
	at := func(r *api.Rollout, states ...api.UnitState) api.Unit {
		return api.Unit{Name: "web.service", Known: true, Target: "launched", Generation: 3, Version: 7, Rollout: r, States: states}
	}
	old := with(state(m1, "launched", "active", "running", 2), func(s *api.UnitState) { s.Generation = 2 })
	changing := &api.Rollout{Generation: 3}
	for _, tt := range []struct {
		name string
		unit api.Unit
		want string
	}{
		{"it waits for others", at(changing, old), "waiting for its turn on m1"},
		{"it runs", at(changing, state(m1, "launched", "active", "running", 3)), "waiting for m1: active (running), watched until it has settled"},
		{"it ended, which the engine judges", at(changing, state(m1, "launched", "failed", "failed", 3)), "waiting for m1: failed"},
		{"it has settled", at(nil, state(m1, "launched", "active", "running", 3)), "Unit web.service launched on m1 (version 7)"},
		{"a global unit is at the second machine", at(changing, state(m1, "launched", "active", "running", 3), with(state(m2, "launched", "", "", 0), func(s *api.UnitState) { s.Generation = 2 })),
			"waiting for m1: active (running)"},
		{"a job had its run", func() api.Unit {
			u := at(changing, state(m1, "launched", "inactive", "dead", 3))
			u.Finished = true
			return u
		}(), "Unit web.service launched on m1 (version 7)"},
	} {
		for i := range tt.unit.States {
			tt.unit.States[i].Hostname = map[bool]string{true: "m1", false: "m2"}[tt.unit.States[i].Machine == m1]
		}
		if got := say(goal{verb: "start", applied: true, name: "web.service", generation: 3}.judge(tt.unit)); got != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// TestListShowsWhoWaitsForItsTurn: halfway through an update, those with the old version stand out.
func TestListShowsWhoWaitsForItsTurn(t *testing.T) {
	u := api.Unit{Name: "web@2.service", Known: true, Target: "launched", Generation: 3, Rollout: &api.Rollout{Generation: 3}}
	for generation, want := range map[uint64]string{2: "running (waits for its turn)", 3: "running"} {
		s := with(state(m1, "launched", "active", "running", generation), func(s *api.UnitState) { s.Generation = generation })
		if got := (unitRow{Unit: u, State: &s}).sub(); got != want {
			t.Errorf("with version %d: got %q, want %q", generation, got, want)
		}
	}
}

// TestRunAt: of a journal that goes on with the version before, the run that failed is shown.
func TestRunAt(t *testing.T) {
	const journal = `{"__REALTIME_TIMESTAMP":"1000000","_SYSTEMD_INVOCATION_ID":"a","MESSAGE":"old"}
{"__REALTIME_TIMESTAMP":"2000000","INVOCATION_ID":"b","MESSAGE":"Started web.service."}
{"__REALTIME_TIMESTAMP":"2100000","_SYSTEMD_INVOCATION_ID":"b","MESSAGE":[111,104,27]}
{"__REALTIME_TIMESTAMP":"3000400","INVOCATION_ID":"b","MESSAGE":"Main process exited"}
not JSON
{"__REALTIME_TIMESTAMP":"3200000","_SYSTEMD_INVOCATION_ID":"c","MESSAGE":"old again"}
`
	want := "Started web.service.\noh \nMain process exited\n"
	for _, at := range []int64{2_000_000, 3_000_000} {
		if got := runAt(journal, time.UnixMicro(at)); got != want {
			t.Errorf("at %d: got %q, want %q", at, got, want)
		}
	}
	if got := runAt(journal, time.UnixMicro(9_000_000)); !strings.Contains(got, "old again") {
		t.Errorf("the last run: %q", got)
	}
	const brief = `{"__REALTIME_TIMESTAMP":"1000000","INVOCATION_ID":"a","MESSAGE":"Started web.service."}
{"__REALTIME_TIMESTAMP":"1000100","MESSAGE":"no such disk"}
{"__REALTIME_TIMESTAMP":"1000200","INVOCATION_ID":"a","MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","MESSAGE":"Failed with result 'exit-code'."}
`
	if got := runAt(brief, time.UnixMicro(1_000_200)); !strings.Contains(got, "no such disk") {
		t.Errorf("a program that ended at once said %q", got)
	}
	const again = `{"__REALTIME_TIMESTAMP":"1000000","_SYSTEMD_INVOCATION_ID":"a","MESSAGE":"no such file"}
{"__REALTIME_TIMESTAMP":"1000001","INVOCATION_ID":"a","MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","MESSAGE":"Failed with result 'exit-code'."}
{"__REALTIME_TIMESTAMP":"1100000","INVOCATION_ID":"b","MESSAGE":"Starting web.service..."}
{"__REALTIME_TIMESTAMP":"1200000","INVOCATION_ID":"b","MESSAGE":"Stopped web.service."}
{"__REALTIME_TIMESTAMP":"1210000","INVOCATION_ID":"c","MESSAGE":"Starting the version before..."}
`
	if got := runAt(again, time.UnixMicro(1_200_000)); !strings.Contains(got, "no such file") || strings.Contains(got, "Sto") || strings.Contains(got, "before") {
		t.Errorf("stopped as it was started again: %q", got)
	}
}
