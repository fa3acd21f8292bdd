package overview

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

func TestMachineIsDrainedOnlyOnceItsUnitsHaveLeft(t *testing.T) {
	here := []api.UnitState{{Machine: "m1", MachineIs: api.StateAlive, Assigned: api.TargetLaunched}}
	global := api.Unit{Name: "agent.service", Known: true, Global: true, States: here}
	leaving := api.Unit{Name: "web.service", Known: true, States: here}
	blocked := api.Unit{Name: "db.service", Known: true, States: here, Pending: &api.Pending{Text: "its data is there"}}
	for want, units := range map[State][]api.Unit{
		drained:      {global},
		draining:     {global, leaving},
		drainBlocked: {blocked, leaving},
	} {
		machines := []api.Machine{{ID: "m1", State: api.StateAlive, Drain: true}}
		o := Of(machines, slices.Values(units), monitorcalls.Acknowledgements{}, time.Now())
		if o.Machines[0].Is != want || o.MachineCount[0].State != want {
			t.Errorf("got %v, counted as %v; want %v", o.Machines[0].Is, o.MachineCount, want)
		}
	}
}
