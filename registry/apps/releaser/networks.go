package releaser

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// checkNetworks refuses changes of a set that destroy an overlay network on which units of other
// sets run: they would stop with it.
func checkNetworks(p *status.Snapshot, caller control.Caller, set string, changes []api.Change) error {
	destroyed := map[unit.Network]bool{}
	for _, change := range changes {
		if network, is := change.Name.Network(); is && change.Target == api.TargetGone {
			file := registry.Lookup[registry.Unit](p.View, registry.UnitKey(change.Name)).GetFile()
			destroyed[network] = p.Files.About(p.View, unit.Hash(file), change.Name).Overlay
		}
	}
	if len(destroyed) == 0 {
		return nil
	}
	for name, u := range p.UnitRecords.Stored() {
		if u.Set == set || u.Set == "" || u.Target != registry.Target_LAUNCHED || registry.IsFinished(u) {
			continue
		}
		for network := range p.Files.About(p.View, unit.Hash(u.File), name).Networks {
			switch {
			case !destroyed[network]:
			case !caller.Sees(u.Set):
				return api.Refused("application %s: a unit of another application is on its network %s, and would stop with it; nothing was changed; keep the network, or ask an operator", set, network)
			default:
				return api.Refused("application %s: %s of the application %s is on its network %s, and would stop with it; nothing was changed; "+
					"keep the network, or first stop the units of other applications that clusterctl network list %[4]s shows", set, name, u.Set, network)
			}
		}
	}
	return nil
}
