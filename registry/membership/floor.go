package membership

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
)

// readFloor judges the machines by their records. One whose record can't be read is left alone.
func (s *State) readFloor(view registry.View) {
	s.Floor = floor.Of(view)
	if s.Floor == 0 {
		return
	}
	for i := range s.Machines {
		c := &s.Machines[i]
		c.Unconfirmed = !floor.IsConfirmed(view, c.Machine)
		if m := registry.Lookup[registry.Machine](view, registry.MachineKey(c.Machine)); m != nil {
			c.Judge(feature.OfMachine(m), s.Floor)
		}
	}
}

// Judge marks the machine if its program is below the floor.
func (c *Candidate) Judge(program, lowest feature.Number) {
	if floor.Check(program, lowest) != nil {
		c.BelowFloor = true
		c.Outdated = fmt.Sprintf("is below the cluster's floor, %v", lowest)
	}
}
