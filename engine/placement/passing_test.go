package placement

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A machine that is to be rebooted soon is the last choice, however empty it is: what came
// to it would move again. Where no other fits, it is as good as any.
func TestUnitsPreferMachinesThatTheyNeedntLeaveSoon(t *testing.T) {
	c := New()
	for _, m := range []Machine{{ID: "m1"}, {ID: "m2", Passing: true}, {ID: "m3", Passing: true}} {
		m.Hostname, m.Why = string(m.ID), "is ready"
		c.SetMachine(m)
	}
	place := func(name unit.Name) registry.MachineID {
		c.SetUnit(Unit{Name: name, Wanted: true, Launched: true})
		for _, d := range c.Plan([]unit.Name{name}) {
			if len(d.On) == 1 {
				return d.On[0]
			}
		}
		return "nowhere"
	}
	for _, name := range []unit.Name{"a.service", "b.service", "c.service"} {
		if at := place(name); at != "m1" {
			t.Errorf("%s is on %s, which it has to leave soon", name, at)
		}
	}
	c.SetMachine(Machine{ID: "m1", Hostname: "m1", Drained: true})
	if at := place("d.service"); at != "m2" {
		t.Errorf("with m1 drained, it is on %s", at)
	}
}
