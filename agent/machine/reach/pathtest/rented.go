package pathtest

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const acceptsNone = "it accepts no incoming connections"

// isPublic says whether the internet seems to reach the machine's address.
func (o Order) isPublic() bool {
	shared := netip.MustParsePrefix("100.64.0.0/10") // RFC 6598; VPNs use it
	internal := o.Address.IsPrivate() || shared.Contains(o.Address)
	return o.Private.IsValid() || o.Address.IsGlobalUnicast() && !internal
}

// allClosed says whether other machines can connect to none of the cluster's ports.
func (r results) allClosed() bool {
	isOpen := func(p firewall.Port) bool { return p.Protocol == "tcp" && !slices.Contains(r.closed, p) }
	return !r.alone && len(r.closed) > 0 && !slices.ContainsFunc(r.order.Cluster, isOpen)
}

// closedOutside says whether the packets for all of these ports were lost on their way here.
func (r results) closedOutside(ports []firewall.Port) bool {
	return !r.alone && !slices.ContainsFunc(ports, func(p firewall.Port) bool { return !slices.Contains(r.lostOnTheWay, p) })
}

// hasWrongAddress says whether the machine is behind NAT, and its address doesn't lead to it.
func (r results) hasWrongAddress() bool {
	nothingArrives := r.allClosed() && r.closedOutside(r.closed)
	return r.order.SeenAs.Is4() && (r.order.Unknown || nothingArrives)
}

func (r results) wrongAddress() api.PathFault {
	return api.PathFault{Kind: reach.KindIncoming,
		What: fmt.Sprintf("%s at %s: it is behind NAT, and its own calls come from %s", acceptsNone, r.order.Address, r.order.SeenAs),
		Fix: fmt.Sprintf("if %s leads to this machine alone, set AnnounceAddress=%[1]s in /etc/clusterd/clusterd.conf and restart clusterd; "+
			"otherwise connect the machines with a VPN", r.order.SeenAs)}
}

// fixFor says how to open ports.
func (r results) fixFor(closed []firewall.Port) string {
	outside := "open " + portList(closed) + " in the firewall between the machines, such as your provider's"
	if r.closedOutside(closed) {
		return outside
	}
	return r.orElse(r.portFilters.OpenPorts(closed), outside)
}

// reportInternet adds the findings that matter where the internet lies between machines.
func (r results) reportInternet(out *reach.Report) {
	o := r.order
	if o.LosesLarge {
		out.Faults = append(out.Faults, api.PathFault{Kind: "mtu", What: "large packets between it and other machines are lost, so connections hang",
			Fix: "allow ICMP between the machines, or lower the interface's MTU to that of the path, as in: ip link set eth0 mtu 1400"})
	}
	if len(r.atAnnounced) > 0 {
		out.Faults = append(out.Faults, api.PathFault{Kind: "announced",
			What: fmt.Sprintf("other hosts can't reach the ports that are published at %s, which NAT translates: %s", o.Address, phrase.SomeOf(r.atAnnounced)),
			Fix:  fmt.Sprintf("publish them without an address, or at %s", o.Private)})
	}
}
