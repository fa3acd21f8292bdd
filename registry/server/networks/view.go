package networks

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/hostname"
)

// part is what one machine contributes to the view of a network.
type part struct {
	peer      overlay.Peer
	instances []netstatus.Instance
	liveness  status.Liveness
	proof     string // of its machine subnet
}

// peerOf describes a machine of a network, and says why it has no key; false: it has no slice.
// owner is the machine that its key belongs to.
func peerOf(p *status.Snapshot, s site, owner registry.MachineID) (peer overlay.Peer, keyless string, ok bool) {
	slice, err := netip.ParsePrefix(registry.Lookup[registry.MachineSubnet](p.View, registry.SubnetKey(s.network, s.machine)).GetPrefix())
	if _, removed := p.View.Get(registry.RemovedKey(s.machine)); err != nil || removed {
		return overlay.Peer{}, "", false
	}
	info := p.Machine(s.machine)
	peer = overlay.Peer{Machine: s.machine, Hostname: info.Record.GetHostname(), MachineSubnet: slice,
		Lost: p.IsLost(s.machine)}
	peer.Ingress, peer.Guest = ingressRole(p, s)
	if alive, ok := p.View.Get(registry.AliveKey(s.machine)); ok {
		peer.AliveSince = alive.Modified
	}
	tunnel := registry.Lookup[registry.Tunnel](p.View, registry.TunnelKey(s.machine))
	address, _ := netip.ParseAddr(info.Record.GetAddress()) // an invalid one is reported below
	switch {
	case tunnel.GetPublicKey() == "":
		return peer, "", true
	case !isKey(tunnel.GetPublicKey()) || tunnel.GetPort() == 0 || tunnel.GetPort() > math.MaxUint16:
		return peer, "the key or the port of its tunnel is not valid; restart its clusterd", true
	case owner != s.machine:
		return peer, "its tunnel has the key of machine " + p.Called(owner) + "; reboot it, which makes a new key", true
	case !address.IsValid() || address.IsUnspecified() || address.IsMulticast() || address.Zone() != "":
		return peer, "its address is not one that a tunnel can lead to; set Address= in its clusterd.conf", true
	}
	peer.Key, peer.Endpoint = tunnel.GetPublicKey(), netip.AddrPortFrom(address.Unmap(), uint16(tunnel.GetPort()))
	return peer, "", true
}

// partOf reads a machine's part; nil: it has no slice.
func (d *Directory) partOf(p *status.Snapshot, s site) *part {
	peer, _, ok := peerOf(p, s, d.keys.owner(s.machine))
	if !ok {
		return nil
	}
	out := &part{peer: peer, liveness: p.Liveness(s.machine), proof: d.SubnetKey.Proof(s.network, s.machine, peer.MachineSubnet.String())}
	for name := range d.addresses.units[s] {
		in, ok := netstatus.InstancesOf(p).Get(s.network, peer.MachineSubnet, name, s.machine)
		if ok && in.Address.IsValid() {
			out.instances = append(out.instances, in)
		}
		if in.Killed { // callers would give a machine with a lease 30 s to close the connections itself
			out.peer.AliveSince = 0
		}
	}
	return out
}

// scrapersOf returns the submitted members that see each replica of a service.
func (d *Directory) scrapersOf(n unit.Network) (scrapers []unit.Name) {
	for member := range d.members.units[n] {
		if d.members.naming[member].Scraper {
			scrapers = append(scrapers, member)
		}
	}
	slices.Sort(scrapers)
	return scrapers
}

// declaredNames returns the names that have a service address or belong to a submitted member,
// without their instances.
func (d *Directory) declaredNames(p *status.Snapshot, n unit.Network) map[string]overlay.Service {
	all := map[string]overlay.Service{}
	for name := range registry.Under[string](p.View, registry.ServiceAddressesOf(n)) {
		all[name] = overlay.Service{Name: name, Alias: true, Address: netstatus.InstancesOf(p).ServiceAddress(n, name)}
	}
	for _, member := range slices.Sorted(maps.Keys(d.members.units[n])) {
		for _, name := range d.members.names[member][n] {
			s := withName(all[name.Name], name)
			naming := d.members.naming[member]
			s.Direct = s.Direct || naming.Direct
			if naming.Pod {
				s.Pods = append(s.Pods, member)
			}
			if naming.Composed {
				s.Composed = append(s.Composed, member)
			}
			all[name.Name] = s
		}
	}
	return all
}

// withName returns a service, which may be the zero one, after a unit was found to have its name.
func withName(s overlay.Service, name unit.ServiceName) overlay.Service {
	s.Name, s.Alias = name.Name, name.Alias && (s.Alias || s.Name == "")
	return s
}

// bestRanks returns the best rank among the instances of each name.
func bestRanks(instances []netstatus.Instance) map[string]netstatus.Rank {
	best := map[string]netstatus.Rank{}
	for _, in := range instances {
		for _, name := range in.Names {
			best[name.Name] = max(best[name.Name], in.Rank)
		}
	}
	return best
}

// servicesOf returns the declared names and those of the instances, with the instances that serve them.
func servicesOf(declared map[string]overlay.Service, instances []netstatus.Instance) []overlay.Service {
	all, best := maps.Clone(declared), bestRanks(instances)
	for _, in := range instances {
		for _, name := range in.Names {
			s := withName(all[name.Name], name)
			if in.Rank.Serves(best[name.Name]) {
				s.Ready = append(s.Ready, in.Address)
			} else if in.Up {
				s.Spare = append(s.Spare, in.Address)
			}
			all[name.Name] = s
		}
	}
	services := make([]overlay.Service, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		s := all[name]
		s.Ready = sortedSet(s.Ready)
		slices.SortFunc(s.Spare, netip.Addr.Compare)
		services = append(services, s)
	}
	return services
}

// sortedSet sorts addresses in place and drops duplicates. It never returns nil, which JSON has as null.
func sortedSet(addresses []netip.Addr) []netip.Addr {
	if addresses == nil {
		return []netip.Addr{}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

// settled reports whether a network has the cluster's epoch. After a restore it lacks that until
// the leader knows which addresses the machines hold.
func settled(view registry.View, r *registry.Network) bool {
	cluster := registry.Lookup[registry.Cluster](view, registry.ClusterKey)
	return r != nil && cluster != nil && r.GetEpoch() == cluster.GetEpoch()
}

// viewOf puts a network's view together, without its revision.
func viewOf(name unit.Network, r *registry.Network, parts map[registry.MachineID]*part, declared map[string]overlay.Service) overlay.View {
	v := overlay.View{Name: name, Epoch: r.GetEpoch(), Blocks: prefixes(r.GetBlocks()), Pools: prefixes(r.GetPools()), Internal: r.GetInternal()}
	v.Range, _ = netip.ParsePrefix(r.GetRange()) // there is none with Subnet=
	v.Peers = make([]overlay.Peer, 0, len(parts))
	instances := make([]netstatus.Instance, 0, len(parts))
	for _, m := range slices.Sorted(maps.Keys(parts)) {
		v.Peers, instances = append(v.Peers, parts[m].peer), append(instances, parts[m].instances...)
	}
	for _, in := range instances {
		if v.Running = append(v.Running, in.Address); in.Unclaimed {
			v.Unclaimed = append(v.Unclaimed, in.Address)
		}
	}
	v.Routed, v.Hosts = routedPorts(v.Peers, instances), hostsOf(instances)
	slices.SortFunc(v.Unclaimed, netip.Addr.Compare)
	v.Running, v.Services = sortedSet(v.Running), servicesOf(declared, instances)
	return v
}

// hostsOf returns the instances by their default host names.
// A machine can't take any other name by reporting it.
func hostsOf(instances []netstatus.Instance) map[string]netip.Addr {
	hosts := map[string]netip.Addr{}
	for _, in := range instances {
		if hostname.IsDefault(in.HostName) {
			hosts[in.HostName] = in.Address
		}
	}
	return hosts
}

func prefixes(texts []string) []netip.Prefix {
	all := []netip.Prefix{}
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	return all
}
