package ingressstatus

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// RemoteAddress returns the address that a machine has registered; false: it would lead a caller to
// the caller's own machine or link, or nowhere.
func RemoteAddress(m *registry.Machine) (netip.Addr, bool) {
	address, _ := netip.ParseAddr(m.GetAddress()) // an invalid one is not global
	return address.Unmap(), address.Zone() == "" && address.Unmap().IsGlobalUnicast()
}

const notReachedYet = "the address of its machine is being checked"

// addressOf returns the address at which the ingress may call a machine. A control machine is
// believed, since it could write any record; only a cluster of one machine runs on loopback.
func (p Backends) addressOf(m registry.MachineID) (address netip.Addr, whyNot string) {
	address, remote := RemoteAddress(p.Machine(m).Record)
	isControl := p.Record(registry.MemberKey(m)).Key != ""
	switch {
	case isControl && (remote || address.IsLoopback()):
		return address, ""
	case !remote:
		return netip.Addr{}, "the address of its machine is not one that the ingress can call; set Address= in its clusterd.conf"
	case p.Record(registry.AddressChecksKey).Key == "":
		return address, ""
	}
	reached := registry.Lookup[registry.Reached](p.View, registry.ReachedKey(m))
	switch at, _ := netip.ParseAddrPort(reached.GetEndpoint()); {
	case at.Addr() != address:
		return netip.Addr{}, notReachedYet
	case reached.Failure != "" && !reached.Assumed:
		return netip.Addr{}, fmt.Sprintf("its machine is not found at %s, which it has registered: %s; open that port to the control machines, or correct Address= in its clusterd.conf",
			at, strings.ReplaceAll(reached.Failure, ";", ","))
	}
	return address, ""
}
