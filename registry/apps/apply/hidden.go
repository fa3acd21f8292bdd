package apply

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// checkFilesSeen refuses a deployer's changes that name a file only by its hash, unless its sets
// have that file. Otherwise it could give another set's file to a unit of its own, and read it.
func (c *changeSet) checkFilesSeen(within *visibility.Scope) error {
	checked := map[unit.Hash]bool{"": true}
	for _, change := range c.Changes {
		if checked[change.File] {
			continue
		}
		checked[change.File] = true
		// A bundled file can look like a unit's text, with a list of files that nobody has checked.
		if _, sent := c.Files[change.File]; !sent && !within.HasText(change.File) {
			return errNotStored(change.Name, change.File)
		}
		for _, hash := range bundle.Stored(c.Files[change.File]) {
			if _, sent := c.Files[hash]; !sent && !within.HasFile(hash) {
				return errNotStored(change.Name, hash)
			}
		}
	}
	return nil
}

// noteDetached tells a deployer of the instances that a template's new text doesn't reach.
func (c *checker) noteDetached() {
	within := visibility.New(c.snapshot.View, c.caller.Sets)
	for _, s := range c.steps {
		if !s.name.IsTemplate() || s.record == nil {
			continue
		}
		prefix := s.name.Prefix() + "@"
		for rest := range registry.Under[string](c.snapshot.View, registry.UnitsPrefix+prefix) {
			if name := unit.Name(prefix + rest); name.Type() == s.name.Type() && within.Detached(name) {
				c.notes = append(c.notes, visibility.DetachedError(name).Error())
				break
			}
		}
	}
}

// masked is an error without the names of the units that are hidden from the caller.
func masked(err error, whole registry.View, caller control.Caller) error {
	if err == nil || !caller.IsDeployer() {
		return err
	}
	p := *api.ProblemOf(err)
	p.Message = visibility.New(whole, caller.Sets).Mask(p.Message)
	return &p
}
