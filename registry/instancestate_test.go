package registry

import "testing"

func TestInstanceState(t *testing.T) {
	listens := &Backend{Port: 80}
	for _, c := range []struct {
		report *Observed
		want   string
		serves bool
	}{
		{nil, "starting", false},
		{&Observed{Active: "activating"}, "starting", false},
		{&Observed{Active: "deactivating"}, "starting", false},
		{&Observed{Active: "active", Health: "starting"}, "starting", false},
		{&Observed{Active: "active", Backend: &Backend{}}, "starting", false},
		{&Observed{Active: "active", Health: "starting", Backend: &Backend{Problem: "no port"}}, "starting", false},
		{&Observed{Active: "active", Backend: &Backend{Problem: "no port"}}, "deaf", false},
		{&Observed{Active: "inactive", Result: "success"}, "finished", false},
		{&Observed{Active: "inactive", Reason: "no image"}, "blocked", false},
		{&Observed{Active: "inactive", Result: "exit-code"}, "failed", false},
		{&Observed{Active: "failed"}, "failed", false},
		{&Observed{Active: "activating", Sub: "auto-restart"}, "restarting", false},
		{&Observed{Active: "activating", Sub: "auto-restart-queued"}, "restarting", false},
		{&Observed{Active: "activating", Health: "unhealthy"}, "unhealthy", false},
		{&Observed{Active: "active", Health: "healthy", Frozen: true}, "frozen", false},
		{&Observed{Active: "active", Backend: listens, Watch: WatchState_WATCH_FAILED, Untried: true}, "broken", true},
		{&Observed{Active: "active", Watch: WatchState_WATCH_DOUBTED}, "doubted", true},
		{&Observed{Active: "active", Backend: listens, Watch: WatchState_WATCH_OPEN, Untried: true}, "untried", true},
		{&Observed{Active: "active", Backend: listens, Watch: WatchState_WATCH_OPEN}, "healthy", true},
		{&Observed{Active: "reloading", Health: "healthy", Restarts: 2}, "healthy", true},
	} {
		if got := c.report.State(); got.String() != c.want || got.Serves() != c.serves {
			t.Errorf("%v is %v, and serves: %t; want %s, %t", c.report, got, got.Serves(), c.want, c.serves)
		}
	}
}
