package tunnel

import (
	"cmp"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
)

// defaultMTU fits Ethernet with either version of IP.
const defaultMTU = 1420

// underlay is what the kernel knows about the way to an address, less the tunnel's overhead.
type underlay struct {
	interfaceMTU int // zero: there is no route
	routeMTU     int // from the route, or from ICMP; zero: the interface's
}

// linkMTU is the smallest MTU of the interfaces that the tunnel uses, or otherwise fallback.
func linkMTU(ways map[netip.Addr]underlay, fallback int) int {
	least := 0
	for _, w := range ways {
		if w.interfaceMTU > 0 && (least == 0 || w.interfaceMTU < least) {
			least = w.interfaceMTU
		}
	}
	return max(cmp.Or(least, fallback), tunnelprobe.MTUMin)
}

// routeMTU returns the MTU of the routes to a peer, given what probes have found; zero: not known.
// The kernel's knowledge counts, too: it cuts a probe into fragments, which arrive, but refuses
// a batch of packets that would need that.
func routeMTU(way underlay, probed, link int) int {
	if way.routeMTU == 0 || way.routeMTU >= link {
		return probed
	}
	return min(cmp.Or(probed, link), max(way.routeMTU/tunnelprobe.MTUStep*tunnelprobe.MTUStep, tunnelprobe.MTUMin))
}

// Confirm lowers an MTU that probes have just found to what the kernel knows about the path. The
// kernel forgets that after ten minutes, and learns it again from the next probes.
func Confirm(endpoint netip.Addr, probed int) int {
	routes, err := netlink.RouteGet(endpoint.AsSlice())
	if err != nil || len(routes) == 0 {
		return probed
	}
	return routeMTU(underlay{routeMTU: max(routes[0].MTU-tunnelprobe.Overhead(endpoint.Is6()), 0)}, probed, probed)
}

// underlays looks up the ways to the peers. The interface with the machine's own address counts,
// too, so that the first peer doesn't change the link's MTU.
func (t *Tunnel) underlays(p Plan) map[netip.Addr]underlay {
	ways, interfaces := map[netip.Addr]underlay{}, map[int]int{}
	inside := func(index int, to netip.Addr) int {
		mtu, known := interfaces[index]
		if !known {
			if l, err := t.kernel.LinkByIndex(index); err == nil && l.Attrs().RawFlags&unix.IFF_LOOPBACK == 0 && l.Attrs().Name != network.Tunnel {
				mtu = l.Attrs().MTU
			}
			interfaces[index] = mtu
		}
		return max(mtu-tunnelprobe.Overhead(to.Is6()), 0)
	}
	addresses, _ := t.kernel.AddrList(nil, unix.AF_UNSPEC) // an error leaves the peers' routes
	for _, a := range addresses {
		if prefixOf(a.IPNet).Addr() == p.Own {
			ways[p.Own] = underlay{interfaceMTU: inside(t.outgoingLink(a), p.Own)}
		}
	}
	for _, peer := range p.Peers {
		to := peer.Endpoint.Addr()
		if routes, err := t.kernel.RouteGet(to.AsSlice()); err == nil && len(routes) > 0 {
			ways[to] = underlay{inside(routes[0].LinkIndex, to), max(routes[0].MTU-tunnelprobe.Overhead(to.Is6()), 0)}
		}
	}
	return ways
}

// outgoingLink returns the index of the link by which packets of an address leave. Behind NAT, that
// is the default route's.
func (t *Tunnel) outgoingLink(a netlink.Addr) int {
	if announced.Is(a) {
		if routes, _ := t.kernel.RouteListFiltered(unix.AF_INET, &netlink.Route{}, netlink.RT_FILTER_DST); len(routes) > 0 {
			return routes[0].LinkIndex
		}
	}
	return a.LinkIndex
}
