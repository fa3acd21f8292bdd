package network

// Mark is the firewall mark by which the table tells the routing policy that it has seen
// a packet. It is set just before the route is looked up and cleared after it, and only
// on packets without a mark: others compare whole marks, so that one more bit would break
// their rules. In return the policy can't hold back a packet that somebody else has marked.
const Mark = 0x56000000

// UnmarkingPriority is that of the input and forward chains that clear [Mark].
const UnmarkingPriority = -500

// Policy is a rule of the kernel's routing policy (ip-rule(8)). Flushing nftables leaves
// these, and they drop what the table has not marked: without the table, the bridges are closed.
type Policy struct {
	Priority int
	From, To string // prefixes; empty: any
	Link     string // by which the packet came in; empty: any
	Drop     bool   // drop the packet if it has no mark; otherwise use the main routing table
	Refuse   bool   // with Drop: its sender gets "permission denied"

	// The packet's IP protocol and ports; zero: any.
	Protocol         int
	FromPort, ToPort uint16
}

// Priorities of the policies. They leave room before them, because ip-rule(8) numbers
// rules downwards from the first, and programs such as wg-quick rely on that order.
const (
	PolicyFirst = 86
	PolicyLast  = policyFromBridge

	policyLoopback   = PolicyFirst
	policyMachine    = PolicyFirst + 1
	policyToBridge   = PolicyFirst + 2
	policyFromBridge = PolicyFirst + 3
)

// Policies returns the routing policy for IPv4.
//
// Packets from a bridge are held back by the kernel's reverse path filter, which looks up the
// route to their sender. That is the only way to keep them from the machine's loopback, since
// local routes come before all policies. A policy for the link itself would also fail the
// reverse lookup of packets from outside, which ignores marks; only an internal network has none of those.
func (r Ruleset) Policies() (all []Policy) {
	for _, n := range r.Bridges() {
		subnet := n.Subnet.String()
		all = append(all, Policy{Priority: policyLoopback, From: "127.0.0.0/8", To: subnet, Drop: true})
		all = append(all, closeSubnet(subnet)...)
		if n.Internal {
			all = append(all, Policy{Priority: policyFromBridge, Link: n.Link, Drop: true})
		}
	}
	return append(all, r.tunnelPolicies()...)
}

// Policies6 returns the routing policy for IPv6, which has no reverse path filter.
func (r Ruleset) Policies6() (all []Policy) {
	for _, n := range r.Nets {
		if n.Subnet6 != "" {
			all = append(all, closeSubnet(n.Subnet6)...)
			all = append(all, Policy{Priority: policyFromBridge, Link: n.Link, Drop: true})
		}
	}
	return all
}

// closeSubnet lets only the machine itself reach a subnet without a mark.
func closeSubnet(subnet string) []Policy {
	return []Policy{{Priority: policyMachine, To: subnet, Link: "lo"}, {Priority: policyToBridge, To: subnet, Drop: true}}
}

// marking returns the chains that set and clear [Mark] for IPv4.
func (r Ruleset) marking() []Chain {
	var rules []Rule
	for _, n := range r.Bridges() {
		rules = append(rules, rule(SetMark, Unmarked, From(n.Link)), rule(SetMark, Unmarked, Match("ip daddr "+n.Subnet.String())))
	}
	if len(r.Overlays()) > 0 {
		rules = append(rules, rule(SetMark, Unmarked, From(Tunnel)))
	}
	// The machine's own packet for 127.0.0.1:PORT is routed again when it is translated, at -100.
	return append(markForwarded(rules),
		Chain{"marking-forwarded", "filter", "forward", routerGuardPriority - 1, []Rule{rule(SetMark, Unmarked)}},
		Chain{"marking-loopback", "filter", "output", -101, []Rule{rule(SetMark, Unmarked, FromLoopback)}},
		Chain{"unmarking-loopback", "filter", "output", -99, []Rule{rule(ClearMark, Marked)}},
	)
}

// markForwarded marks packets after other firewalls' prerouting chains, and clears the mark
// before their input and forward chains.
func markForwarded(rules []Rule) []Chain {
	return []Chain{
		{"marking", "filter", "prerouting", 10000, rules},
		{"unmarking", "filter", "forward", UnmarkingPriority, []Rule{rule(ClearMark, Marked)}},
		{"unmarking-input", "filter", "input", UnmarkingPriority, []Rule{rule(ClearMark, Marked)}},
	}
}

const routerGuardPriority = UnmarkingPriority - 1

// RouterGuard returns the chain that drops other hosts' packets while the table is missing, where
// links forward only because of us. The table marks each packet just before it.
func (r Ruleset) RouterGuard() []Chain {
	if r.Others == LeaveOthers {
		return nil
	}
	rules := []Rule{rule(Accept, Marked)}
	for _, n := range r.Bridges() { // with br_netfilter, these pass here, too
		rules = append(rules, rule(Accept, From(n.Link), To(n.Link)))
	}
	for _, link := range r.Routers {
		rules = append(rules, rule(Accept, From(link)))
	}
	return []Chain{{"forward", "filter", "forward", routerGuardPriority, append(rules, rule(Drop, Unmarked))}}
}
