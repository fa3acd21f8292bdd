package inside

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// A container calls the ingress from its own address on an ingress machine, and from its machine's
// address elsewhere. Either may lie in a network that allow= has for the sake of an office. Such a caller
// is admitted only by a network that names it.

// The ranges from which containers get their addresses, unless their network has a subnet of its own.
var (
	BridgeRange  = netip.MustParsePrefix("10.86.0.0/15")
	OverlayRange = netip.MustParsePrefix("10.48.0.0/12")
)

// Origin is the part of the cluster that a caller's address belongs to. The zero value is outside.
type Origin struct {
	Network   netip.Prefix // the subnet of a container, or the one address of a machine
	IsMachine bool
}

// isNamedBy says whether a network of allow= is meant for this origin. One that has all addresses is.
func (o Origin) isNamedBy(allowed netip.Prefix) bool {
	if !o.Network.IsValid() || allowed.Bits() == 0 || isWithin(allowed, o.Network) {
		return true
	}
	return !o.IsMachine && (isWithin(allowed, BridgeRange) || isWithin(allowed, OverlayRange))
}

func isWithin(inner, outer netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// Admits says whether one of the networks has a caller's address, and names the caller's origin.
func Admits(allow []netip.Prefix, caller netip.Addr, origin Origin) bool {
	return slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Contains(caller) && origin.isNamedBy(p) })
}

// Unnamed returns the default ranges and the addresses of machines that the networks have, but don't name.
func Unnamed(allow []netip.Prefix, machines []netip.Addr) (unnamed []string) {
	isLeftOut := func(o Origin) bool {
		a := o.Network.Addr()
		return Admits(allow, a, Origin{}) && !Admits(allow, a, o)
	}
	for _, containers := range []netip.Prefix{BridgeRange, OverlayRange} {
		if isLeftOut(Origin{Network: containers}) {
			unnamed = append(unnamed, containers.String())
		}
	}
	for _, a := range machines {
		if isLeftOut(OfMachine(a)) {
			unnamed = append(unnamed, a.String())
		}
	}
	return unnamed
}

// NewlyNamed returns a network of is that names containers or a machine which was doesn't admit, although
// it has their addresses. Such a network looks narrower, and lets more callers in.
func NewlyNamed(was, is []netip.Prefix, machines []netip.Addr) (_ netip.Prefix, found bool) {
	for _, p := range is {
		var o Origin
		if p.IsSingleIP() && slices.Contains(machines, p.Addr()) {
			o = OfMachine(p.Addr())
		} else if isWithin(p, BridgeRange) || isWithin(p, OverlayRange) {
			o = Origin{Network: p}
		}
		if Admits(was, p.Addr(), Origin{}) && !Admits(was, p.Addr(), o) {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

// OfMachine is the origin of a machine's address.
func OfMachine(a netip.Addr) Origin {
	return Origin{Network: netip.PrefixFrom(a, a.BitLen()), IsMachine: true}
}

// MachineAddresses returns all addresses that the cluster's machines call from, sorted.
func MachineAddresses(view registry.View) (all []netip.Addr) {
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		m, _ := registry.Decode[registry.Machine](rec) // one that can't be read gets no units
		if a, err := netip.ParseAddr(m.GetAddress()); err == nil {
			all = append(all, a.Unmap())
		}
		for _, text := range m.GetAddresses() {
			if p, err := netip.ParsePrefix(text); err == nil {
				all = append(all, p.Addr())
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// AllowDigest stands for a route with its allow= in [registry.EarlierAllows].
func AllowDigest(r route.Rule) uint64 {
	sum := sha256.Sum256(fmt.Append(nil, r.Route, r.Allow))
	return binary.BigEndian.Uint64(sum[:])
}

// Naming says which rules admit only the containers that they name.
type Naming struct{ earlier *registry.EarlierAllows }

// NamingOf reads it from the registry.
func NamingOf(view registry.View) Naming {
	return Naming{registry.Lookup[registry.EarlierAllows](view, registry.EarlierAllowsKey)}
}

// Binds says whether a rule does. isClosed is [registry.IsClosed] for its file. A rule of another file may
// have callers in the cluster.
func (n Naming) Binds(r route.Rule, isClosed bool) bool {
	if len(r.Allow) == 0 {
		return false
	}
	_, isEarlier := slices.BinarySearch(n.earlier.GetDigests(), AllowDigest(r))
	return isClosed || n.earlier != nil && !isEarlier
}
