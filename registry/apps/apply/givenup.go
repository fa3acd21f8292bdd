package apply

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
)

// checkGivenUp refuses a new version whose image was given up for lack of space: the unit would stop,
// and not start again. A plan only warns, unless it goes back: apply pushes what it builds afterwards.
func (c *changeSet) checkGivenUp(p *status.Snapshot, old, next *registry.Unit, goesBack bool, s *step) error {
	if next.Target == registry.Target_GONE || old != nil && registry.SameVersion(old, next) {
		return nil
	}
	if goesBack && p.Images.HasPushedOrPulled() { // see images.Eviction.GiveUp
		s.preconditions = append(s.preconditions, p.View.Unchanged(registry.LastImageKey))
	}
	gone := images.FindGivenUp(p, s.name, next.Set, next)
	if gone == "" {
		return nil
	}
	problem := fmt.Sprintf("%s: its image %s was given up for lack of space", s.name, gone)
	if c.isDry() && !goesBack {
		c.notes = append(c.notes, problem+"; it must be built or pushed again")
		return nil
	}
	return api.Conflict("%s; push it again, or choose a later version", problem)
}
