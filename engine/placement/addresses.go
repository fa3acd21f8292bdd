package placement

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/unit/network/floating"
)

// The rules for Address=. That one unit at a time has an address is a matter of order, which
// package engine keeps.
const (
	RuleAddress     = "address"
	RuleNoAddresses = "no-addresses"
	RuleNoProxy     = "no-proxy"
	// RuleUnreachable works like a drain: a unit leaves such a machine only if another takes it.
	RuleUnreachable = "unreachable"
)

// againstIngress says why a machine can't have a unit that needs the ingress's software, and these
// floating addresses; its rule is empty if it can. fronts says that they lead to the proxy.
func (m *machine) againstIngress(needs, fronts bool, all []netip.Prefix) problem {
	if len(all) > 0 && !m.Floats {
		return problem{RuleNoAddresses, "can't have a floating address, as Address= requires: its clusterd is too old"}
	}
	if needs && !m.Floats {
		return problem{RuleNoRoutes, "doesn't know Route= and UpdateOrder=: its clusterd is too old"}
	}
	if fronts && !m.Ingress {
		return problem{RuleNoProxy, "is not an ingress machine; see clusterctl ingress show"}
	}
	if address, lacks := m.lacksNetwork(all); lacks {
		return problem{RuleAddress, "is on no network that has " + address.Addr().String()}
	}
	if why := m.whyUnreachable(fronts, all); why != "" {
		return problem{RuleUnreachable, why}
	}
	return problem{}
}

// whyUnreachable says why clients would get no answer at floating addresses on a machine that has
// their networks; empty if they would.
func (m *machine) whyUnreachable(fronts bool, all []netip.Prefix) string {
	for _, address := range all {
		fits := func(own netip.Prefix) bool { return floating.Fits(address, own) }
		works := func(own netip.Prefix) bool { return fits(own) && !slices.Contains(m.NoCarrier, own) }
		if slices.ContainsFunc(m.NoCarrier, fits) && !slices.ContainsFunc(m.Addresses, works) {
			return "has no carrier on its link for " + address.Addr().String()
		}
	}
	if fronts && m.ProxyDown {
		return "has a proxy that does not answer"
	}
	return ""
}

// isReachable is the rule for a machine to go to.
func (c *Cluster) isReachable(k *checks, u *member, m *machine) bool {
	why := m.whyUnreachable(u.class.fronts, u.class.options.Addresses())
	return why == "" || k.add(RuleUnreachable, why)
}

// whyShed says why a unit that fits a machine is to leave it if it can; empty if it isn't.
func (m *machine) whyShed(u *member) string {
	if m.Drained {
		return "is being drained"
	}
	return m.whyUnreachable(u.class.fronts, u.class.options.Addresses())
}

// lacksNetwork returns the first floating address that is on none of a machine's networks.
func (m *machine) lacksNetwork(all []netip.Prefix) (netip.Prefix, bool) {
	for _, address := range all {
		if !slices.ContainsFunc(m.Addresses, func(own netip.Prefix) bool { return floating.Fits(address, own) }) {
			return address, true
		}
	}
	return netip.Prefix{}, false
}

func appendAddresses(to []byte, all []netip.Prefix) []byte {
	to = appendInt(to, len(all))
	for _, address := range all {
		to = append(address.AppendTo(to), ' ')
	}
	return to
}

// addresses names the machines that can't have the unit's floating addresses, routes or order of updates.
func (r *refusals) addresses() {
	if !r.u.class.options.NeedsIngress() {
		return
	}
	all := r.u.class.options.Addresses()
	for slot := range r.ready.all() {
		m := r.c.bySlot[slot]
		if p := m.againstIngress(true, r.u.class.fronts, all); p.rule != "" {
			r.one(p.rule, p.detail, m)
		}
	}
}

// network adds the network that a machine lacks for a floating address.
func (r *remedies) network(m *machine, on Change) {
	address, _ := m.lacksNetwork(r.u.class.options.Addresses())
	on.Kind, on.Value = ConnectMachine, address.Masked().String()
	r.add(on)
}
