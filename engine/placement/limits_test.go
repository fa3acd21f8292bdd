package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Units start, grow, shrink and go at random, and machines are drained. The test keeps its own
// account of the versions that machines were given.
func TestSetStaysWithinItsLimit(t *testing.T) {
	const limit = 12
	name := func(i int) unit.Name { return unit.Name(fmt.Sprintf("u%d.service", i)) }
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		c := cluster(t, "machine m0\nmachine m1\nmachine m2")
		c.SetLimit("shop", Limit{Memory: limit})
		units, runs := map[unit.Name]Unit{}, map[unit.Name]uint64{}
		for step := range 40 {
			i := r.IntN(8)
			u := Unit{Name: name(i), Set: "shop", Wanted: r.IntN(5) > 0, Needs: unit.Resources{Memory: unit.Resource{Amount: 1 + r.Uint64N(4)}}}
			if u.Options.Global = i == 0; i >= 6 {
				u.Requires = []unit.Name{name(i - 2)}
			}
			u.Changed = runs[u.Name] > 0 && runs[u.Name] != u.Needs.Memory.Amount
			u.Updating = u.Changed && r.IntN(3) > 0
			units[u.Name] = u
			c.SetUnit(u)
			m, _ := c.Machine(registry.MachineID(fmt.Sprint("m", r.IntN(3))))
			m.Drained = r.IntN(4) == 0
			c.SetMachine(m)

			charges := maps.Clone(c.charges)
			c.Simulate(Scenario{Lose: []registry.MachineID{m.ID}, Remove: []unit.Name{name(r.IntN(8))}})
			c.ExplainUnit(u.Name)
			if !maps.Equal(charges, c.charges) {
				t.Fatalf("seed %d, step %d: a question has changed the charges\nfrom %v\nto %v", seed, step, charges, c.charges)
			}

			for _, d := range c.Plan(slices.Collect(maps.Keys(units))) {
				u := units[d.Unit]
				if u.Wanted && runs[u.Name] > 0 && (u.Updating || !u.Changed) && len(d.On) == 0 {
					t.Fatalf("seed %d, step %d: %s is stopped: %+v", seed, step, u.Name, d)
				}
				if !d.Unplaceable {
					u.Changed, u.Updating = false, false
					runs[u.Name] = u.Needs.Memory.Amount * uint64(flag(len(d.On) > 0))
				}
				units[u.Name] = u
				for _, id := range d.Off {
					c.Remove(id, u.Name)
				}
				c.SetUnit(u)
				for _, id := range d.On {
					c.Put(id, u.Name, Place{Since: 1})
				}
			}
			used := uint64(0)
			for name, each := range runs {
				used += each * uint64(len(c.PlacedOn(name)))
			}
			if counted := c.limits["shop"].used[memory]; used > counted || counted > limit {
				t.Fatalf("seed %d, step %d: the set uses %d, and %d are counted, of %d", seed, step, used, counted, limit)
			}
		}
	}
}
