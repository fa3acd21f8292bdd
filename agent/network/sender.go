package network

import (
	"fmt"
	"slices"
)

// A member of an overlay network sees the own address of each caller.
//
// A call to a service address may lead to a container on the caller's bridge. The answer must then
// pass the machine, which translates it back; the bridge would deliver it directly, unless
// br_netfilter is loaded. Loading that module would filter all bridges of the machine, so members
// instead have routes that lead their own slice through the gateway: see [Named.NeighbourRoutes].
// Only a call that returns to its sender needs another source address.

// IsRedirect holds for an ICMP redirect. A member that followed one would bypass the gateway.
const IsRedirect Match = "icmp type redirect"

// NeighbourRoutes returns the two halves of a slice. Routes for them take precedence over the
// link's own route, which programs read to find their subnet.
func (n Named) NeighbourRoutes() []Prefix {
	lower := Prefix{n.Subnet.Base, n.Subnet.Bits + 1}
	return []Prefix{lower, {lower.last() + 1, lower.Bits}}
}

// IsOnOverlay says whether one of a container's networks is an overlay network.
func (r Record) IsOnOverlay() bool {
	return slices.ContainsFunc(r.Endpoints, func(e Endpoint) bool { return e.Overlay })
}

// returning gives the gateway's address to the translated calls within a bridge whose answers would
// bypass the machine. On a plain bridge these are the calls to published ports, as under docker.
// The rules must be the last ones of their chain.
func (r Ruleset) returning() []Rule {
	var always, toItself []Rule
	hostBits := 0
	for _, n := range r.Bridges() {
		masquerade := rule(Masquerade, To(n.Link), Sender(n.Subnet), Published)
		switch {
		case n.IsOverlay():
			toItself = append(toItself, masquerade)
			hostBits = max(hostBits, 32-n.Subnet.Bits)
		case !n.Internal:
			always = append(always, masquerade)
		}
	}
	return slices.Concat(always, returnIfAddressesDiffer(hostBits), toItself)
}

// returnIfAddressesDiffer compares the last bits of source and destination one by one. nftables can't
// compare two fields, and a set of pairs would change the table at each container's start.
func returnIfAddressesDiffer(bits int) (rules []Rule) {
	for i := range bits {
		bit := func(field, relation string) Match {
			return Match(fmt.Sprintf("ip %s & %s %s 0.0.0.0", field, Address(1)<<i, relation))
		}
		rules = append(rules,
			rule(Return, bit("saddr", "=="), bit("daddr", "!=")),
			rule(Return, bit("saddr", "!="), bit("daddr", "==")),
		)
	}
	return rules
}
