package replica

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestJoinRestartsOnlyServicesAndOnlyOnce(t *testing.T) {
	for sharer, want := range map[unit.Name]string{"cron": "[cron web]", "job": "[]", "member": "[]", "": "[]"} {
		h := New(hook.Env{Machine: "m1"}, "", "", &store.Dir{}, nil)
		h.orders["db"] = &registry.Dataset{Primary: "m1", Joining: []string{"media"}, JoinsNow: true}
		h.users = map[unit.Name]demand{"web": {}, "cron": {}, "job": {runsOnce: true}, "member": {inQuorum: true}}
		h.reports = replica.Reports{"db": {JoinBlockers: map[string][]unit.Name{"media": {"web", sharer}}}}
		if got := fmt.Sprint(h.planJoinRestarts()); got != want {
			t.Errorf("beside %q: %s are restarted, want %s", sharer, got, want)
		}
		h.endJoinRestart(demand{unit: "web", starting: true})
		if got := h.planJoinRestarts(); len(got) > 0 {
			t.Errorf("beside %q: %s are restarted again", sharer, got)
		}
	}
}
