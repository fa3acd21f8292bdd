package placement

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Suppose calls look while units are on the machines that the moves lead to, and then puts them
// back. Moves of units or to machines that the cluster doesn't know are left out.
func (c *Cluster) Suppose(moves []Move, look func()) {
	before := map[unit.Name]map[registry.MachineID]Place{}
	for _, move := range moves {
		u := c.units.get(move.Unit)
		if u == nil || !u.known {
			continue
		}
		if before[u.name] == nil {
			before[u.name] = c.Places(u.name)
		}
		after := map[registry.MachineID]Place{}
		for _, id := range move.To {
			if m := c.machines[id]; m != nil && m.registered {
				after[id] = Place{Since: newest}
			}
		}
		if len(after) > 0 {
			c.restore(u, after)
		}
	}
	look()
	for name, places := range before {
		c.restore(c.unit(name), places)
	}
}
