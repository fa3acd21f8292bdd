package apply

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/scope"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// checkFilesSeen refuses a deployer's changes that name a file only by its hash, unless its sets
// have that file. Otherwise it could give another set's file to a unit of its own, and read it.
func (c *changeSet) checkFilesSeen(within *scope.Scope) error {
	checked := map[unit.Hash]bool{"": true}
	for _, change := range c.Changes {
		if checked[change.File] {
			continue
		}
		checked[change.File] = true
		for _, hash := range append(bundle.Stored(c.Files[change.File]), change.File) {
			if _, sent := c.Files[hash]; !sent && !within.HasFile(hash) {
				return errNotStored(change.Name, hash)
			}
		}
	}
	return nil
}

// masked is an error without the names of the units that are hidden from the caller.
func masked(err error, whole registry.View, caller route.Caller) error {
	if err == nil || !caller.IsDeployer() {
		return err
	}
	p := *api.ProblemOf(err)
	p.Message = scope.New(whole, caller.Sets).Mask(p.Message)
	return &p
}
