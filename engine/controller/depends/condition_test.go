package depends

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestWhoWaits(t *testing.T) {
	for _, c := range []struct {
		name string
		o    *registry.Observed
		job  bool
		from condition // the weakest one that waits
	}{
		{"its start is not done", &registry.Observed{Active: "inactive"}, false, started},
		{"its pull is tried again", &registry.Observed{Generation: 1, Active: "inactive", Reason: "pull"}, false, started},
		{"its health is not reported yet", &registry.Observed{Generation: 1, Active: "active"}, false, checked},
		{"its health is starting", &registry.Observed{Generation: 1, Active: "active", Health: "starting"}, false, checked},
		{"it is unhealthy", &registry.Observed{Generation: 1, Active: "active", Health: "unhealthy"}, false, healthy},
		{"it keeps exiting", &registry.Observed{Generation: 1, Active: "activating", Sub: "auto-restart"}, false, healthy},
		{"it is healthy", &registry.Observed{Generation: 1, Active: "active", Health: "healthy"}, false, healthy + 1},
		{"it has failed for good", &registry.Observed{Generation: 1, Active: "failed"}, false, healthy},
		{"it has exited well", &registry.Observed{Generation: 1, Active: "inactive"}, false, healthy},
		{"a job tries again", &registry.Observed{Generation: 1, Active: "activating", Sub: "auto-restart"}, true, started},
		{"a job has ended", &registry.Observed{Generation: 1, Active: "inactive"}, true, healthy + 1},
	} {
		for wanted := range healthy + 1 {
			if waits, _ := wanted.judge(&registry.Assignment{Generation: 1}, c.o, c.job); waits != (wanted >= c.from) {
				t.Errorf("%s: condition %d waits: %t", c.name, wanted, waits)
			}
		}
	}
}

func TestACrashLoopIsUnhealthy(t *testing.T) {
	for restarts, want := range []bool{false, false, true} {
		o := &registry.Observed{Active: "activating", Sub: "auto-restart", Restarts: uint32(restarts)}
		if _, failure := healthy.judge(&registry.Assignment{}, o, false); (failure != "") != want {
			t.Errorf("after %d restarts, the failure is %q", restarts, failure)
		}
	}
}
