package rollout

import (
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// An instance without a machine has no version either. It waits while another instance tries the new one.
// The old version is no way out: the instance may have migrated its data before it lost its machine.

// Withholds says that a unit is not to be given to a machine yet.
func (ro *Controller) Withholds(u *state.Unit) bool {
	if rolling.PhaseOf(u.Record) != rolling.Forward {
		return false
	}
	r := ro.byFamily[rolling.FamilyOf(u.Name)]
	return r != nil && r.withheld[u.Name]
}

func (r *familyState) noteWithheld(g *group, next rolling.Step) {
	for i, c := range g.Instances {
		if c.Unassigned && (next.Withholds || next.Why != "") {
			r.withheld[g.instances[i].unit] = true
		}
	}
}

// released returns the units that are no longer withheld.
func (r *familyState) released(before map[unit.Name]bool) (names []unit.Name) {
	for _, name := range state.SortedKeys(before) {
		if !r.withheld[name] {
			names = append(names, name)
		}
	}
	return names
}
