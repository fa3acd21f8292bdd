package placement

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/unit/floating"
)

// The rules for Address=. That one unit at a time has an address is a matter of order, which
// package engine keeps.
const (
	RuleAddress     = "address"
	RuleNoAddresses = "no-addresses"
)

// againstAddresses says why a machine can't have floating addresses; its rule is empty if it can.
func (m *machine) againstAddresses(all []netip.Prefix) problem {
	if len(all) > 0 && !m.Floats {
		return problem{RuleNoAddresses, "can't have a floating address, as Address= requires: its clusterd is too old"}
	}
	if address, lacks := m.lacksNetwork(all); lacks {
		return problem{RuleAddress, "is on no network that has " + address.Addr().String()}
	}
	return problem{}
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

// addresses names the machines that can't have the unit's floating addresses.
func (r *refusals) addresses() {
	all := r.u.class.options.Addresses()
	if len(all) == 0 {
		return
	}
	for slot := range r.ready.all() {
		if m := r.c.bySlot[slot]; m.againstAddresses(all).rule != "" {
			p := m.againstAddresses(all)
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
