package placement

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// The rules for Address=. That one unit at a time has an address is a matter of order, which
// package engine keeps.
const (
	RuleAddress = "address"
	RuleNoProxy = "no-proxy"
	// RuleUnreachable works like a drain: a unit leaves such a machine only if another takes it.
	RuleUnreachable = "unreachable"
)

// floats are a unit's floating addresses, and how they reach a machine.
type floats struct {
	addresses []netip.Prefix
	floating.Provider
}

func floatsOf(o *unit.Options) floats { return floats{o.Addresses(), o.AddressProvider()} }

// fitsBeside says whether a floating address may be on the link that has the address own.
func (m *machine) fitsBeside(own, address netip.Prefix, link string) bool {
	if link != "" {
		return m.Links[own] == link
	}
	return floating.Fits(address, own)
}

// withLink returns a machine's links and one more.
func withLink(links map[netip.Prefix]string, own netip.Prefix, name string) map[netip.Prefix]string {
	all := map[netip.Prefix]string{own: name}
	maps.Copy(all, links)
	return all
}

// againstAddresses says why a machine can't have these floating addresses; its rule is empty if it
// can. fronts says that they lead to the proxy.
func (m *machine) againstAddresses(fronts bool, f floats) problem {
	if fronts && !m.Ingress {
		return problem{RuleNoProxy, "is not an ingress machine; see clusterctl ingress show"}
	}
	if address, lacks := m.lacksNetwork(f); lacks && f.Link != "" {
		return problem{RuleAddress, "has no link " + f.Link + " with an address of its own"}
	} else if lacks {
		return problem{RuleAddress, "is on no network that has " + address.Addr().String()}
	}
	if why := m.whyUnreachable(fronts, f); why != "" {
		return problem{RuleUnreachable, why}
	}
	return problem{}
}

// whyUnreachable says why clients would get no answer at floating addresses on a machine that has
// their networks; empty if they would.
func (m *machine) whyUnreachable(fronts bool, f floats) string {
	for _, address := range f.addresses {
		fits := func(own netip.Prefix) bool { return m.fitsBeside(own, address, f.Link) }
		works := func(own netip.Prefix) bool { return fits(own) && !slices.Contains(m.NoCarrier, own) }
		if slices.ContainsFunc(m.NoCarrier, fits) && !slices.ContainsFunc(m.Addresses, works) {
			return "has no carrier on its link for " + address.Addr().String()
		}
		if f.Command != "" && slices.Contains(m.Avoids, address.Addr()) {
			return "can't tell the provider of " + address.Addr().String()
		}
	}
	if fronts && m.ProxyDown {
		return "has a proxy that does not serve"
	}
	if fronts {
		return m.ServesWorse
	}
	return ""
}

// whyUnplugged says why the address of one of some units has no carrier on a machine; empty if all have.
func (m *machine) whyUnplugged(units []*member) string {
	for _, u := range units {
		f := floatsOf(&u.class.options)
		f.Command = "" // one that fails on all machines would move the data around for ever
		if why := m.whyUnreachable(false, f); why != "" {
			return why
		}
	}
	return ""
}

// CandidatesForIngressAddress returns the machines that measure their ports, and could keep or take the
// address of the ingress apart from [Machine].ServesWorse.
func (c *Cluster) CandidatesForIngressAddress() (all []registry.MachineID) {
	u := c.units.get(unit.IngressAddress)
	if u == nil || !u.wanted {
		return nil
	}
	c.settle()
	for slot := range c.ingress.all() {
		m := c.bySlot[slot]
		unranked := machine{Machine: m.Machine}
		unranked.ServesWorse = ""
		isOpen := c.open.has(slot) || m.State == Ready && !m.Drained && u.staysOn(m)
		fits := unranked.againstAddresses(true, floatsOf(&u.class.options)).rule == ""
		if isOpen && fits {
			all = append(all, m.ID)
		}
	}
	return all
}

// isReachable is the rule for a machine to go to.
func (c *Cluster) isReachable(k *checks, u *member, m *machine) bool {
	why := m.whyUnreachable(u.class.fronts, floatsOf(&u.class.options))
	return why == "" || k.add(RuleUnreachable, why)
}

// whyShed says why a unit that fits a machine is to leave it if it can; empty if it isn't.
func (m *machine) whyShed(u *member) string {
	if m.Drained {
		return "is being drained"
	}
	return m.whyUnreachable(u.class.fronts, floatsOf(&u.class.options))
}

// lacksNetwork returns the first floating address that is on none of a machine's networks.
func (m *machine) lacksNetwork(f floats) (netip.Prefix, bool) {
	for _, address := range f.addresses {
		if !slices.ContainsFunc(m.Addresses, func(own netip.Prefix) bool { return m.fitsBeside(own, address, f.Link) }) {
			return address, true
		}
	}
	return netip.Prefix{}, false
}

func appendAddresses(to []byte, f floats) []byte {
	to = appendInt(to, len(f.addresses))
	for _, address := range f.addresses {
		to = append(address.AppendTo(to), ' ')
	}
	return append(appendText(to, f.Link), flag(f.Command != ""))
}

// addresses names the machines that can't have the unit's floating addresses.
func (r *refusals) addresses() {
	if len(r.u.class.options.Addresses()) == 0 {
		return
	}
	f := floatsOf(&r.u.class.options)
	for slot := range r.ready.all() {
		m := r.c.bySlot[slot]
		if p := m.againstAddresses(r.u.class.fronts, f); p.rule != "" {
			r.one(p.rule, p.detail, m)
		}
	}
}

// network adds the network that a machine lacks for a floating address.
func (r *remedies) network(m *machine, on Change) {
	f := floatsOf(&r.u.class.options)
	address, _ := m.lacksNetwork(f)
	on.Kind, on.Value = ConnectMachine, address.Masked().String()
	on.Key = f.Link
	r.add(on)
}
