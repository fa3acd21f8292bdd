package netstatus

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// Instances finds the addresses of units' instances, and ranks them for new connections.
type Instances struct{ *status.Snapshot }

// InstancesOf returns the [Instances] of a snapshot.
func InstancesOf(p *status.Snapshot) Instances { return Instances{p} }

// Instance is a unit's copy on one machine, as a member of an overlay network.
type Instance struct {
	Address netip.Addr         // where it may answer on a connection; zero: nowhere
	Names   []unit.ServiceName // in the version of its file that it runs
	Routed  []uint16           // the ports at Address that the ingress calls
	Rank    Rank
	Why     string // it isn't Preferred
	// Unclaimed says that it would be ready if it were assigned.
	Unclaimed bool
	// Up says that it is ready, or lacks only the end of its start or a passed health check.
	Up bool
	// Killed says that a stalled primary has killed it, and may be unable to close its connections.
	Killed bool
	// HostName is the one that nsrun chose for a compose service; empty for other units.
	HostName string

	isDeparting bool
}

// Get describes a unit's copy on a machine that has this slice of a network; false: there
// is none. It is ranked by the same rule as the places of a name.
func (p Instances) Get(
	network unit.Network, slice netip.Prefix, name unit.Name, m registry.MachineID,
) (Instance, bool) {
	var backend *registry.Backend
	var hostName string
	in, file, ok := p.Locate(name, m, func(o *registry.Observed) (netip.Addr, string) {
		backend, hostName = o.GetBackend(), o.GetHostName()
		return AddressIn(slice, network, o)
	})
	if in.Address.IsValid() && backend.GetNetwork() == string(network) {
		in.Routed = routedPorts(backend)
	}
	if file == "" {
		return in, ok
	}
	about := p.Files.About(p.View, file, name)
	in.Names = about.Networks[network]
	if in.isDeparting {
		in.Rank = Departing
	}
	if about.Naming.Composed {
		in.HostName = hostName
		if in.Up {
			in.Rank = max(in.Rank, Unready)
		}
	}
	return in, ok
}

// AddressIn returns the address that a report gives on a network, if it is in the machine's slice.
func AddressIn(slice netip.Prefix, network unit.Network, o *registry.Observed) (address netip.Addr, whyNot string) {
	address, err := netip.ParseAddr(o.GetAddresses()[string(network)])
	switch {
	case err != nil:
		return netip.Addr{}, ""
	case !forInstances(slice, address):
		return netip.Addr{}, "its address " + address.String() + " is not among those that its machine gives out"
	}
	return address, ""
}

// Locate ranks a unit's copy, and returns the file that it runs. locate finds its address in a
// report that is still valid.
func (p Instances) Locate(
	name unit.Name, m registry.MachineID, locate func(*registry.Observed) (address netip.Addr, whyNot string),
) (Instance, unit.Hash, bool) {
	s, file, ok := unitstatus.Of(p.Snapshot).InstanceOn(name, m)
	o, info := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(m, name)), p.Machine(m)
	wakes := o.GetBackend().GetWakes() && !o.GetGone()
	if wakes && s.Assigned == api.TargetLoaded { // it is its socket that is launched
		s.Assigned = api.TargetLaunched
	}
	// After an outage, machines come back one by one. Until the leader gives up a unit, it is
	// not lost merely because its machine has no lease yet.
	leaseless := s.Assigned == api.TargetLaunched && !s.OnGrant && p.LacksOnlyLease(m)
	mayRun := info.Lives() || leaseless || s.OnGrant
	isOfThisBoot := info.Incarnation == "" || info.Incarnation == o.GetIncarnation()
	killed := p.isKilled(name, s)
	reported := o != nil && mayRun && isOfThisBoot && !killed
	if reported && s.Active == api.Unknown {
		s.MachineIs, s.Reported, s.Active, s.Health, s.Withdrawn = api.StateSilent, true, o.GetActive(), o.GetHealth(), o.GetWithdrawn()
		s.PodUnready = o.GetPodUnready()
		s.Untried = o.GetUntried()
		s.WatchReason = o.GetWatchReason()
		s.Frozen = o.GetFrozen()
		file = unitstatus.Of(p.Snapshot).FileOfInstance(name, unit.Hash(o.GetFile()),
			p.Record(registry.AssignmentKey(m, name)))
	}
	if wakes && reported {
		s.Active = "active"
	}
	in := Instance{Killed: killed}
	var whyNot string
	if reported && (wakes || mayAnswer(o)) {
		in.Address, whyNot = locate(o)
	}
	if !ok {
		in.Why = "it is no longer assigned to this machine"
		return in, "", in.Address.IsValid()
	}
	if claimed := s; s.Unclaimed {
		claimed.Unclaimed = false
		in.Unclaimed = unitstatus.WhyNotReady(claimed) == ""
	}
	switch in.Why = unitstatus.WhyNotReady(s); {
	case in.Why != "":
	case !in.Address.IsValid():
		in.Why = cmp.Or(whyNot, "it has reported no address")
	default:
		if in.Rank, in.Why = p.rankCopy(name, s); leaseless {
			in.Rank = LastResort
		}
		if leaseless && p.isUnproven(name, s) {
			in.Rank = Unproven
		}
	}
	if in.Address.IsValid() && unitstatus.WhyNotReady(onceHealthy(s)) == "" {
		rank, _ := p.rankCopy(name, s)
		in.Up = leaseless || rank != Unfit
	}
	in.isDeparting = in.Address.IsValid() && p.awaitsWithdrawal(s)
	return in, file, true
}

// awaitsWithdrawal says that a unit is ready but for its order to leave. Its agent withdraws it only
// after the front ends that leave with it, whose last requests may need it.
func (p Instances) awaitsWithdrawal(s api.UnitState) bool {
	if s.Assigned != api.TargetGone || s.OnGrant || p.Machine(s.Machine).State != api.StateAlive {
		return false
	}
	s.Assigned = api.TargetLaunched
	return unitstatus.WhyNotReady(s) == ""
}

// onceHealthy is a unit's state after it has finished its start and passed its check.
func onceHealthy(s api.UnitState) api.UnitState {
	if s.Active == "activating" {
		s.Active = "active"
	}
	s.Health = ""
	s.PodUnready = ""
	return s
}

// ServiceAddress is the address of a name on a network; zero: it has none.
func (p Instances) ServiceAddress(n unit.Network, name string) netip.Addr {
	address, _ := netip.ParseAddr(registry.Lookup[registry.ServiceAddress](p.View, registry.ServiceAddressKey(n, name)).GetAddress())
	return address
}

// serviceAddresses are those of a name on the overlay networks of a unit's file.
func (p Instances) serviceAddresses(about status.About, called string) (all []api.ServiceAddress) {
	for _, n := range slices.Sorted(maps.Keys(about.Networks)) {
		if address := p.ServiceAddress(n, called); address.IsValid() {
			all = append(all, api.ServiceAddress{Network: n, Address: address.String()})
		}
	}
	return all
}

// mayAnswer reports whether a unit is starting, running or stopping.
func mayAnswer(o *registry.Observed) bool {
	waits := o.GetSub() == "auto-restart" || o.GetSub() == "auto-restart-queued"
	return !o.GetGone() && !waits && !slices.Contains([]string{"", "inactive", "failed"}, o.GetActive())
}

// forInstances reports whether an address is in a slice, and is not its first, its gateway or its last.
func forInstances(slice netip.Prefix, a netip.Addr) bool {
	return slice.Contains(a.Prev().Prev()) && slice.Contains(a.Next())
}

// isKilled says that a dismissed primary has killed a unit that is leaving it. Its sockets stay open
// while the disk hangs, so only the callers' machines can end their connections.
func (p Instances) isKilled(name unit.Name, s api.UnitState) bool {
	if s.Assigned != api.TargetGone {
		return false
	}
	for _, rec := range registry.Under[string](p.View, registry.ReplicaOrdersOf(s.Machine)) {
		d, err := registry.Decode[registry.Dataset](rec)
		if err == nil && slices.Contains(d.KilledOn(string(s.Machine)), string(name)) {
			return true
		}
	}
	return false
}

// routedPorts returns the ports of a report, sorted.
func routedPorts(b *registry.Backend) (ports []uint16) {
	for _, port := range slices.AppendSeq([]uint32{b.GetPort()}, maps.Values(b.GetPorts())) {
		if IsPort(port) {
			ports = append(ports, uint16(port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// IsPort reports whether a number can be a TCP or UDP port.
func IsPort(n uint32) bool { return n > 0 && n <= math.MaxUint16 }
