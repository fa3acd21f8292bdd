package apply

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// rollout says how a unit's change from old to next gets to its machines; nil means all
// at once. A running unit that gets a new version may be rolled back, and instances that
// change together change one after the other. So do those that may have to move. alike says
// that both texts mean the same to machines.
//
// Older release: as the leader it changes all at once, whatever is written here. No rollout is
// written for it, so that a newer leader, maybe days later, does not judge that change by what
// has happened to the unit since.
func (c *changeSet) rollout(p *status.Snapshot, change api.Change, old, next *registry.Unit, alike bool) *registry.Rollout {
	if !p.Settles || old.GetTarget() != registry.Target_LAUNCHED || next.GetTarget() != registry.Target_LAUNCHED || old.GetFile() == "" {
		return nil
	}
	before, succeeded := registry.Present(old), registry.IsFinished(old) && old.Failure == ""
	if status.UnderWay(old) {
		before, succeeded = old.Rollout.Before, old.Rollout.SucceededBefore // the versions since then have not settled yet
	} else if alike && registry.SameExtras(old, next) && !c.mayMove(p.View, change.Name, old, next) && !(change.Restart && c.restartsSeveral(p.View, change.Name, next)) {
		return nil
	}
	return &registry.Rollout{Generation: next.Generation, Before: before, SucceededBefore: succeeded}
}

// restartsSeveral says that a restart is one of several that belong together:
// instances of one template, or the copies of a global unit.
func (c *changeSet) restartsSeveral(view registry.View, name unit.Name, next *registry.Unit) bool {
	if template, ok := name.Template(); ok {
		if c.restarts == nil {
			c.restarts = map[unit.Name]int{}
			for _, other := range c.Changes {
				if of, ok := other.Name.Template(); ok && other.Restart {
					c.restarts[of]++
				}
			}
		}
		return c.restarts[template] > 1
	}
	return c.options(view, name, next).Global
}

// mayMove says that a unit's new text asks for other machines than the old one.
func (c *changeSet) mayMove(view registry.View, name unit.Name, old, next *registry.Unit) bool {
	if old.File == next.File {
		return false
	}
	before, after := c.options(view, name, old), c.options(view, name, next)
	return before.Global == after.Global && !before.SameMachines(&after)
}

// options are those of a unit's file; none if it can't be read.
func (c *changeSet) options(view registry.View, name unit.Name, u *registry.Unit) unit.Options {
	f, err := unit.Parse(string(name), c.text(view, unit.Hash(u.GetFile())))
	if err != nil {
		return unit.Options{}
	}
	options, _ := f.Options(name)
	return options
}
