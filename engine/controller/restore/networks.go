package restore

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// MayHold says whether a machine is believed when it reports a slice of a network: the registry has
// a slice for it, or it shows the proof of a later one. All are believed if the backup was made before
// all machines kept proofs.
func (re *Controller) MayHold(id registry.MachineID, n unit.Network) bool {
	if _, recorded := re.Records.Get(registry.SubnetKey(n, id)); recorded {
		return true
	}
	if rec, ok := re.Records.Get(registry.ClusterKey); !ok || !state.Read[registry.Cluster](re.Records, rec).GetSubnetProofs() {
		return true
	}
	rec, ok := re.Records.Get(registry.TunnelKey(id))
	return ok && slices.ContainsFunc(state.Read[registry.Tunnel](re.Records, rec).GetNetworks(), func(held *registry.HeldNetwork) bool {
		return held.GetName() == string(n) && re.SubnetKey.Proves(id, held)
	})
}

// onItsNetworks returns those of some machines that may hold all overlay networks of a unit.
func (re *Controller) onItsNetworks(u *placement.Unit, machines []registry.MachineID) []registry.MachineID {
	for _, required := range u.Requires {
		n, isNetwork := u.Name.Companion(required).Network()
		if _, isOverlay := re.Records.Get(registry.NetworkKey(n)); isNetwork && isOverlay {
			machines = slices.DeleteFunc(slices.Clone(machines), func(id registry.MachineID) bool { return !re.MayHold(id, n) })
		}
	}
	return machines
}

// preferMembers keeps a machine from getting a network by reporting a member that runs elsewhere. If
// no machine of the network runs the unit, the report counts: the unit may have left the network
// since the backup, and must not start a second time.
func (re *Controller) preferMembers(_ *state.Unit, u *placement.Unit) {
	if len(u.Running) < 2 {
		return
	}
	if members := re.onItsNetworks(u, u.Running); len(members) > 0 {
		u.Running = members
	}
}
