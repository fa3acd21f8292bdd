package network

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The rules and policies for overlay networks. A machine without one has none of them.

// Conditions that only these rules have.
const (
	ToProbePort Match = "udp dport 7426"
	Untracked   Match = "ct state untracked"
	IsICMP      Match = "meta l4proto icmp"
	ToOpenPort  Match = "ip daddr . meta l4proto . th dport @open"
	OfProxy     Match = "meta mark 0x57000000"
)

// ProxyMark is the firewall mark of a packet from the ingress's proxy to a routed port. The
// balancer's table, which knows the user and the ports, sets it at [ProxyPriority].
const ProxyMark = 0x57000000

// GuardPriority is that of the output chain in which clusterd-overlay.service drops the machine's
// own packets for members, unless they have a mark. It comes after other firewalls' chains.
const GuardPriority = 10001

// ProxyPriority comes just before that of the chain that judges the machine's own packets.
const ProxyPriority = GuardPriority - 2

// OpenPort is a port of a container on an overlay network, to which a published port leads.
type OpenPort struct {
	Address  Address
	Protocol string
	Port     uint16
}

// openPorts returns those of live containers, sorted.
func openPorts(live []Record) (all []OpenPort) {
	for _, c := range live {
		if c.Pending || !slices.ContainsFunc(c.Endpoints, func(e Endpoint) bool { return e.Overlay && e.Address == c.Address }) {
			continue
		}
		for _, f := range c.Ports {
			all = append(all, OpenPort{c.Address, f.Protocol, f.Inside})
		}
	}
	slices.SortFunc(all, func(a, b OpenPort) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), strings.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	return slices.Compact(all)
}

// writeOpen writes the set that [ToOpenPort] looks up.
func (r Ruleset) writeOpen(b *strings.Builder) {
	if len(r.Overlays()) == 0 {
		return
	}
	b.WriteString("\tset open {\n\t\ttype ipv4_addr . inet_proto . inet_service\n")
	var elements []string
	for _, p := range r.Open {
		elements = append(elements, fmt.Sprintf("%s . %s . %d", p.Address, p.Protocol, p.Port))
	}
	if len(elements) > 0 {
		fmt.Fprintf(b, "\t\telements = { %s }\n", strings.Join(elements, ",\n\t\t\t"))
	}
	b.WriteString("\t}\n")
}

// Overlays are the machine subnets of overlay networks among the named networks.
func (r Ruleset) Overlays() (all []Named) {
	for _, n := range r.Nets {
		if n.IsOverlay() {
			all = append(all, n)
		}
	}
	return all
}

func receiver(p Prefix) Match { return Match("ip daddr " + p.String()) }

// notIn holds, with first, for packets whose saddr or daddr is in none of the blocks of n.
func notIn(n Named, address string, first ...Match) []Match {
	for _, block := range n.Blocks {
		first = append(first, Match("ip "+address+" != "+block.String()))
	}
	return first
}

// tunnelGuards drop packets that claim to be a member's, and come by a link that has no members.
// They could otherwise pass as a part of a tracked connection.
func (r Ruleset) tunnelGuards() (rules []Rule) {
	for _, n := range r.Overlays() {
		for _, block := range n.Blocks {
			rules = append(rules, rule(Drop, Sender(block), notFrom(n.Link), notFrom(Tunnel), notFrom("lo")))
		}
	}
	return rules
}

// tunnelPassing decides on all packets that are forwarded from or to the tunnel. On the bridge's
// side the address is in the machine subnet: by the guards for a sender, by the route for a receiver.
func (r Ruleset) tunnelPassing() (rules []Rule) {
	for _, n := range r.Overlays() {
		rules = append(rules,
			rule(Drop, notIn(n, "daddr", From(n.Link), To(Tunnel))...),
			rule(Accept, From(n.Link), To(Tunnel)),
			rule(Drop, notIn(n, "saddr", From(Tunnel), To(n.Link))...),
			rule(Accept, From(Tunnel), To(n.Link), receiver(n.Subnet)),
		)
	}
	if rules == nil {
		return nil
	}
	return append(rules, rule(Drop, From(Tunnel)), rule(Drop, To(Tunnel)))
}

// tunnelChains keep the machine itself out of overlay networks, and their packets on their own links.
func (r Ruleset) tunnelChains() []Chain {
	var in, last []Rule
	// The chain that judges a packet also marks it, so that a reload can't come between the two.
	out := []Rule{rule(SetMark, Unmarked, To(Tunnel))}
	for _, n := range r.Overlays() {
		out = append(out, rule(Drop, To(n.Link), IsRedirect), rule(SetMark, Unmarked, To(n.Link)))
	}
	for _, n := range r.Overlays() {
		toGateway, fromGateway := Match("ip daddr "+n.Gateway.String()), Match("ip saddr "+n.Gateway.String())
		in = append(in, rule(Drop, notIn(n, "saddr", From(Tunnel), toGateway)...))
		for _, allowed := range []Match{ToProbePort, IsICMP, Established} {
			in = append(in, rule(Accept, From(Tunnel), toGateway, allowed))
		}
		// The balancer exempts the segments that reset a connection from tracking.
		out = append(out, rule(Accept, toGateway), rule(Accept, To(n.Link), Untracked))
		for _, block := range n.Blocks {
			to := receiver(block)
			if n.Ingress {
				out = append(out, rule(Accept, to, OfProxy))
			}
			out = append(out,
				rule(Accept, to, Established), // and errors, such as the refusals of service addresses
				rule(Accept, to, ToOpenPort),  // not translated if the proxy for IPv6 callers connects
				rule(Accept, to, fromGateway, ToProbePort, To(Tunnel)),
				rule(Reject, to),
			)
			// Without its routes a packet would take the default route, in clear text.
			last = append(last, rule(Drop, to, NotTo(n.Link), NotTo(Tunnel), NotTo("lo")))
		}
	}
	if in == nil {
		return nil
	}
	unmarking := []Rule{rule(ClearMark, Marked)}
	if slices.ContainsFunc(r.Nets, func(n Named) bool { return n.Ingress }) {
		unmarking = append(unmarking, rule(ClearMark, OfProxy))
	}
	return []Chain{
		{"overlay-input", "filter", "input", 0, append(in, rule(Drop, From(Tunnel)))},
		{"overlay-output", "filter", "output", GuardPriority - 1, append(out, rule(Drop, To(Tunnel)))},
		{"overlay-unmarking", "filter", "output", GuardPriority + 1, unmarking},
		{"overlay-leaving", "filter", "postrouting", 0, last},
	}
}

// tunnelPolicies close the blocks and the tunnel while the table is missing. The machine's own
// packets have no mark, so it gets routes to other machines' machine subnets for probes and ICMP only. For
// a packet from the tunnel to the machine, the reverse path filter then finds no route either.
//
// An ingress machine gets routes for TCP, too, and relies on the guard. A policy for the proxy's
// user alone would drop the segments that the kernel sends for a closed socket, which have no user.
func (r Ruleset) tunnelPolicies() (all []Policy) {
	for _, n := range r.Overlays() {
		// An answer from the caller's own bridge would arrive untranslated, and the caller would reset its connection.
		slice := n.Subnet.String()
		all = append(all, Policy{Priority: PolicyFirst, From: slice, To: slice, Link: n.Link, Drop: true})
		for _, block := range n.Blocks {
			to := block.String()
			if n.Ingress {
				all = append(all, Policy{Priority: policyMachine, To: to, Link: "lo", Protocol: protocolTCP})
			}
			all = append(all,
				Policy{Priority: policyMachine, To: to, Link: "lo", Protocol: protocolICMP},
				Policy{Priority: policyMachine, To: to, Link: "lo", Protocol: protocolUDP, ToPort: ProbePort},
				Policy{Priority: policyMachine, To: to, Link: "lo", Protocol: protocolUDP, FromPort: ProbePort},
				// The reverse lookup of a packet from the tunnel to the bridge, which has no mark
				// on a new link. The bridge's own packets are held back by theirs.
				Policy{Priority: policyMachine, To: to, Link: n.Link},
				Policy{Priority: policyToBridge, To: to, Link: "lo", Drop: true, Refuse: true},
				Policy{Priority: policyFromBridge, To: to, Drop: true},
			)
		}
	}
	if all == nil {
		return nil
	}
	return append(all, Policy{Priority: policyFromBridge, Link: Tunnel, Drop: true})
}

// Numbers of IP protocols.
const (
	protocolICMP = 1
	protocolTCP  = 6
	protocolUDP  = 17
)
