package engine

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestKeptHostNameFollowsItsReplica(t *testing.T) {
	const kept = "0123456789ab"
	w := newWorld(t, "machine m1\nunit shop-mq.service launched")
	x := w.index(nil)
	now := start
	expect := func(m registry.MachineID, name unit.Name, want string) {
		t.Helper()
		for range 5 {
			now = now.Add(time.Minute)
			w.feed(x, now)
			t.Log(w.carryOut(x.decided(now)))
		}
		a := registry.Lookup[registry.Assignment](w.copied(), registry.AssignmentKey(m, name))
		if a == nil || a.KeptHostName != want {
			t.Fatalf("%s on %s is assigned as %v; want the host name %q", name, m, a, want)
		}
	}
	expect("m1", "shop-mq.service", "")

	w.put(registry.ObservedKey("m1", "shop-mq.service"), &registry.Observed{Active: "active", KeptHostName: kept})
	w.say("machine m2\ndies m1")
	expect("m2", "shop-mq.service", kept)

	for name, want := range map[unit.Name]string{"shop-mq-1.service": kept, "shop-mq-2.service": ""} {
		w.say("unit " + string(name) + " launched")
		w.extendFile(name, "[X-Compose]\nService=mq")
		expect("m2", name, want)
	}
}
