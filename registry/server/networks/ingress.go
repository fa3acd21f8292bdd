package networks

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
)

func isIngress(p *status.Snapshot, m registry.MachineID) bool {
	rec := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	if rec == nil {
		return false
	}
	machine := p.Machine(m).Record
	metadata := registry.EffectiveMetadata(machine, registry.Lookup[registry.Settings](p.View, registry.SettingsKey(m)))
	return rec.Selects(m, machine, metadata)
}

// ingressRole returns overlay.Peer's Ingress and Guest. A guest gets its machine subnet before the network's
// unit. After a restore, a machine without that unit may run members that the registry doesn't know.
func ingressRole(p *status.Snapshot, s site) (ingress, guest bool) {
	ingress = isIngress(p, s.machine)
	if a := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(s.machine, s.network.Service())); a != nil {
		return ingress, a.GetForIngress()
	}
	return ingress, ingress && registry.Lookup[registry.Cluster](p.View, registry.ClusterKey).GetEpoch() <= 1
}

// routedPorts returns overlay.View's Routed. A network without an ingress machine has none.
func routedPorts(peers []overlay.Peer, instances []netstatus.Instance) (all []netip.AddrPort) {
	if !slices.ContainsFunc(peers, func(p overlay.Peer) bool { return p.Ingress }) {
		return nil
	}
	for _, in := range instances {
		for _, port := range in.Routed {
			all = append(all, netip.AddrPortFrom(in.Address, port))
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

// missingIngress says why living ingress machines are not on a network with a routed member.
func missingIngress(p *status.Snapshot, n unit.Network, peers []overlay.Peer) (notes []string) {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if !isIngress(p, m) || p.Machine(m).State != api.StateAlive || slices.ContainsFunc(peers, func(peer overlay.Peer) bool { return peer.Machine == m }) {
			continue
		}
		why := "no subnet is spare; choose a larger Subnet= or OverlayRange=, or fewer machines with clusterctl ingress enable --machines"
		for _, held := range registry.Lookup[registry.Tunnel](p.View, registry.TunnelKey(m)).GetNetworks() {
			if held.GetName() == string(n) && held.GetRefusal() != "" {
				why = "it refuses the network: " + held.GetRefusal()
			}
		}
		notes = append(notes, "the proxy on "+p.Called(m)+" can't reach its members: "+why)
	}
	return notes
}
