package engine

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestASweepHoldsNoRecords: a new leader looks at all units without anything
// happening meanwhile; their records are not held afterwards.
func TestASweepHoldsNoRecords(t *testing.T) {
	const units = 4 * state.SweepMax
	w := newWorld(t, "machine m1")
	rec := registry.Encode(&registry.Unit{File: string(w.file(nil)), Target: registry.Target_INACTIVE, Generation: 1})
	for i := range units {
		w.commit(registry.Op{Key: registry.UnitKey(unit.Name(fmt.Sprintf("u%d.service", i))), Value: rec})
	}
	x := w.index(nil)
	w.feed(x, start)
	x.followAsStandby(start)
	w.feed(x, start)
	x.resume()
	for x.Queue.Sweep != "" || x.Queue.Sweeping {
		if changes := x.decided(start); len(changes) > 0 {
			t.Fatalf("there is something to do: %s", changes[0])
		}
	}
	if n := len(x.Records.Cache); n > state.SweepMax {
		t.Errorf("%d units' records are held", n)
	}
}

// TestADestroyedUnitIsForgotten: what machines had against a unit, and that its
// record was garbage once, is not kept for a unit that is gone.
func TestADestroyedUnitIsForgotten(t *testing.T) {
	w := newWorld(t, "machine m1 runs:252\nmachine m2\nunit a.service launched\nassigned m1 a.service launched\ngarbage units/b.service\n"+
		"observed m1 a.service inactive reason="+registry.RefusalReason(registry.RuleNameTaken, "/etc/a.service"))
	x := w.index(nil)
	settle(t, w, x, start, func() string { return "a unit whose name is taken" })
	if len(x.refusals.byMachine) != 1 || len(x.Records.Unreadable) != 1 {
		t.Fatalf("taken %v, unreadable %v", x.refusals.byMachine, x.Records.Unreadable)
	}
	w.say("unit a.service gone g2")
	w.remove(registry.UnitKey("b.service"))
	settle(t, w, x, start, func() string { return "a unit that is destroyed" })
	if len(x.refusals.byMachine) != 0 || len(x.Records.Unreadable) != 0 {
		t.Errorf("taken %v, unreadable %v", x.refusals.byMachine, x.Records.Unreadable)
	}
}
