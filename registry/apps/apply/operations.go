package apply

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// checkOperations refuses to start a unit whose volumes an operation has locked. Nor may a release
// replace one that it stops: the new version would pass untried.
func (c *checker) checkOperations() error {
	p := c.snapshot
	for _, o := range volumestatus.Operations(p.View) {
		if !o.Exclusive() || o.Id == c.caller.Operation {
			continue
		}
		for _, change := range c.Changes {
			starts := change.Target == api.TargetLaunched || change.Restart
			switch {
			case !o.Concerns(string(change.Name)):
			case !starts && !(c.isRelease && replacesStopped(p, o, change)):
			case c.caller.IsDeployer(): // the operation may name other sets' volumes
				return api.Conflict("%s: an operator is moving or replacing its data; try again afterwards", change.Name)
			default:
				return fmt.Errorf("%s: %w", change.Name, volumestatus.BusyError(p, o))
			}
		}
	}
	return nil
}

func replacesStopped(p *status.Snapshot, o *registry.Operation, change api.Change) bool {
	has := registry.Lookup[registry.Unit](p.View, registry.UnitKey(change.Name)).GetFile()
	return change.File != "" && string(change.File) != has && slices.Contains(o.Stop, string(change.Name))
}
