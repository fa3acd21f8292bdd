package trials

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/version"
)

// hasPreviousRelease says that a living machine has 0.5, whose proxies and tables know no evidence. No new
// version of a unit is accepted meanwhile.
func hasPreviousRelease(p *status.Snapshot) bool {
	if version.MinVersion(p.View) >= version.Current {
		return false
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.AlivePrefix) {
		if version.OfMachine(p.Machine(m).Record) < version.Current {
			return true
		}
	}
	return false
}
