package floating

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/unit/option"
)

// Parse reads a floating address with the length of its network's prefix.
func Parse(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil:
		return p, errors.New("it is not an IP address with the prefix length of its network")
	case !p.Addr().IsGlobalUnicast() || p.Addr().Is4In6():
		return p, errors.New("a loopback, link-local, multicast, mapped or unspecified address can't move between machines")
	case p.Addr().BitLen()-p.Bits() < 2: // all addresses of such a network are hosts: see RFC 3021
	case p == p.Masked():
		return p, errors.New("it is the address of the network itself")
	case p.Addr().Is4() && !p.Contains(p.Addr().Next()):
		return p, errors.New("it is the network's broadcast address")
	}
	return p, nil
}

// Fits says whether a machine can have a floating address on the link that has its own address own.
// An own address that is alone in its prefix, as from DHCPv6 or in some clouds, counts as being on
// the floating address's network.
func Fits(address, own netip.Prefix) bool {
	return own.Contains(address.Addr()) || own.IsSingleIP() && address.Contains(own.Addr())
}

// Key declares Address=.
func Key() option.Key[[]netip.Prefix] {
	return option.New("Address", option.List, option.Restarts, "192.0.2.53/24",
		"A [floating address](floating.md), which the unit's machine has for as long as it runs the unit.",
		func(all []netip.Prefix, w option.Word) ([]netip.Prefix, error) {
			p, err := Parse(w.Text)
			if err != nil || slices.Contains(all, p) {
				return all, err
			}
			return append(all, p), nil
		})
}
