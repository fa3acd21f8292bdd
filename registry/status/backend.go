package status

import (
	"math"
	"net/netip"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Backend is a copy of a unit with Route=, or a stand-in, on one machine.
type Backend struct {
	Address netip.AddrPort // where it may answer on a connection; zero: nowhere
	Rank    Rank
	Why     string // it isn't Preferred
	// Unusable says that it runs, but can't get requests until somebody acts; Why has the fix.
	Unusable bool
	Wanted   bool // its assignment says that it is to run
}

// Backend describes the copy that is assigned to a machine; false: there is none. It is ranked by
// the same rule as the places of a name.
func (p *Snapshot) Backend(name unit.Name, m registry.MachineID) (Backend, bool) {
	a := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(m, name))
	if a == nil || p.record(registry.RemovedKey(m)).Key != "" {
		return Backend{}, false
	}
	var at netip.AddrPort
	var problem string
	in, _, ok := p.instance(name, m, func(o *registry.Observed) (netip.Addr, string) {
		at, problem = p.backendAddress(m, o)
		return at.Addr(), problem
	})
	b := Backend{Address: at, Rank: in.Rank, Why: in.Why, Wanted: a.GetTarget() == registry.Target_LAUNCHED}
	// A copy that still runs an earlier version has no port, and will get one by itself.
	b.Unusable = problem != "" && problem == in.Why && problem != noPortYet && problem != noListenerYet
	return b, ok
}

const (
	noPortYet     = "it has reported no port; it gets one when it starts with Route="
	noListenerYet = "it is " + notListening
)

// backendAddress takes only the port from a report on trust. The address is the machine's own, or
// one of its slice.
func (p *Snapshot) backendAddress(m registry.MachineID, o *registry.Observed) (at netip.AddrPort, whyNot string) {
	b, record := o.GetBackend(), p.Machine(m).Record
	switch {
	case b == nil && !record.HasIngress():
		return at, "its machine has an older clusterd, which doesn't have the ingress; upgrade it"
	case b.GetProblem() != "":
		return at, b.GetProblem()
	case b != nil && b.Port == 0:
		return at, noListenerYet
	case b.GetPort() == 0 || b.GetPort() > math.MaxUint16:
		return at, noPortYet
	}
	var address netip.Addr
	if n := unit.Network(b.GetNetwork()); n != "" {
		slice, _ := netip.ParsePrefix(registry.Lookup[registry.Slice](p.View, registry.SliceKey(n, m)).GetPrefix()) // without one, no address is in it
		address, whyNot = addressIn(slice, n, o)
	} else {
		address, whyNot = p.addressOf(m)
	}
	if !address.IsValid() {
		return at, whyNot
	}
	return netip.AddrPortFrom(address, uint16(b.GetPort())), ""
}

// addressOf returns a machine's address. The machine has written it, so it must not lead a proxy to
// the proxy's own machine or link. Only a cluster of one machine runs on loopback, and that is a
// control machine.
func (p *Snapshot) addressOf(m registry.MachineID) (address netip.Addr, whyNot string) {
	address, _ = netip.ParseAddr(p.Machine(m).Record.GetAddress())
	address = address.Unmap()
	if address.Zone() == "" && (address.IsGlobalUnicast() || address.IsLoopback() && p.record(registry.MemberKey(m)).Key != "") {
		return address, ""
	}
	return netip.Addr{}, "the address of its machine is not one that the ingress can call; set Address= in its clusterd.conf"
}
