package release

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// succession lets the new units take over from the removed ones that stop for them, as in a rename.
// While the release goes back, the directories return with what was written meanwhile.
func (r *releaseState) succession() placement.Succession {
	var from, to []unit.Name
	for _, s := range r.Steps {
		for _, m := range s.Members {
			switch {
			case m.Want == nil && s.StopsFirst:
				from = append(from, m.Name)
			case m.Want != nil && m.Before == nil:
				to = append(to, m.Name)
			}
		}
	}
	if len(from) == 0 {
		return placement.Succession{}
	}
	if r.Phase == registry.ReleasePhase_RELEASE_BACK {
		from, to = to, from
	}
	s := placement.Succession{Predecessors: from, Successors: map[unit.Name]bool{}}
	for _, name := range to {
		s.Successors[name] = true
	}
	return s
}
