package rolling

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestJudgeRetrying(t *testing.T) {
	for _, c := range []struct {
		name          string
		o             *registry.Observed
		with, without State // two retries
	}{
		{"it runs", &registry.Observed{Active: "active"}, Healthy, Healthy},
		{"it has exited", &registry.Observed{Active: "activating", Sub: "auto-restart"}, Changing, Failed},
		{"during its start", &registry.Observed{Active: "activating", Sub: "auto-restart", Reason: "exit-code"}, Changing, Failing},
		{"systemd may still restart it", &registry.Observed{Active: "failed", Reason: "exit-code"}, Failing, Failed},
		{"its last retry runs", &registry.Observed{Active: "active", Restarts: 2}, Healthy, Failed},
		{"one too many", &registry.Observed{Active: "active", Restarts: 3}, Failed, Failed},
		{"a retry is unhealthy", &registry.Observed{Active: "active", Restarts: 1, Health: "unhealthy"}, Failed, Failed},
		{"a worker is killed for memory", killedAt(12), Healthy, Healthy},
		{"and again", killedAt(12, 14), Failing, Failed},
		{"once of two times in this run", killedAt(8, 14), Healthy, Healthy},
		{"the previous version's restarts", &registry.Observed{Active: "active", Restarts: 9, File: "old"}, Changing, Changing},
	} {
		for retries, want := range map[uint32]State{2: c.with, 0: c.without} {
			if got, why := JudgeRetrying(&registry.Assignment{}, c.o, true, false, retries); got != want {
				t.Errorf("%s, with %d retries: %v (%s), want %v", c.name, retries, got, why, want)
			}
		}
	}
}

// killedAt reports a run that began or was reloaded in second 10, and kills for memory in these seconds.
func killedAt(seconds ...int64) *registry.Observed {
	last := seconds[len(seconds)-1]
	return &registry.Observed{
		Active: "active", SinceUnixUs: 10e6, LastOomUnixUs: last * 1e6, OomPauseMs: (last - seconds[0]) * 1000,
	}
}
