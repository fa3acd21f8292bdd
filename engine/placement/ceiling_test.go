package placement

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestCeilingCountsForTheSetButNotForTheMachine(t *testing.T) {
	c := cluster(t, "machine m0")
	m, _ := c.Machine("m0")
	m.CPU = 2000
	c.SetMachine(m)
	c.SetLimit("shop", Limit{CPU: 5000})
	for _, tt := range []struct {
		name    unit.Name
		ceiling uint64
		fits    bool
	}{{"a.service", 2000, true}, {"b.service", 2000, true}, {"c.service", 2000, false}, {"d.service", 1000, true}} {
		c.SetUnit(Unit{Name: tt.name, Set: "shop", Wanted: true, Needs: unit.Resources{CPU: unit.Resource{Ceiling: tt.ceiling}}})
		if plan := c.Plan([]unit.Name{tt.name}); len(plan) != 1 || (len(plan[0].On) == 1) != tt.fits {
			t.Fatalf("%+v: got %+v", tt, plan)
		}
		if tt.fits {
			c.Put("m0", tt.name, Place{Since: 1})
		}
	}
}
