package unitstatus

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestStandInServesOnlyWhenItListens(t *testing.T) {
	const web = unit.Name("web.service")
	put := func(key string, m registry.Message) registry.Op {
		return registry.Op{Key: key, Value: registry.Encode(m)}
	}
	for want, backend := range map[string]*registry.Backend{
		"serving: ":                   {Port: 80},
		"starting: not listening yet": {},
		"starting: nothing listens":   {Problem: "nothing listens"},
	} {
		p := snapshotOf(t,
			put(registry.MachineKey("m1"), &registry.Machine{}),
			put(registry.AliveKey("m1"), &registry.Alive{Incarnation: "boot"}),
			put(registry.AssignmentKey("m1", web.StandIn()), &registry.Assignment{Target: registry.Target_LAUNCHED}),
			put(registry.ObservedKey("m1", web.StandIn()), &registry.Observed{Active: "active", Incarnation: "boot", Backend: backend}))
		if in := Of(p).standIn(web, "m1"); fmt.Sprint(in.State, ": ", in.Reason) != want {
			t.Errorf("got %+v, want %s", in, want)
		}
	}
}

func TestStandInThatPullsHasNotFailed(t *testing.T) {
	const web = unit.Name("web.service")
	for reason, want := range map[registry.Reason]string{
		registry.PullReason("web", "fetching"):        "starting",
		registry.FailureReason("pull web: not found"): "failed",
	} {
		o := &registry.Observed{Incarnation: "boot"}
		o.SetCause(reason)
		p := snapshotOf(t,
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{})},
			registry.Op{Key: registry.AliveKey("m1"), Value: registry.Encode(&registry.Alive{Incarnation: "boot"})},
			registry.Op{Key: registry.AssignmentKey("m1", web.StandIn()), Value: registry.Encode(&registry.Assignment{Target: registry.Target_LAUNCHED})},
			registry.Op{Key: registry.ObservedKey("m1", web.StandIn()), Value: registry.Encode(o)})
		if in := Of(p).standIn(web, "m1"); in.State != want {
			t.Errorf("got %+v, want %s", in, want)
		}
	}
}
