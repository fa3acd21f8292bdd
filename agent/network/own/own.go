package own

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// AddFloating gives a link a floating address. Alone in its prefix, it is neither the primary of
// other addresses nor their secondary, and no route has it as its source. IPv6 chooses no deprecated
// address as a source.
func AddFloating(link netlink.Link, ip netip.Addr) error {
	family, flags := unix.AF_INET, uint32(unix.IFA_F_NOPREFIXROUTE)
	if ip.Is6() {
		family, flags = unix.AF_INET6, flags|unix.IFA_F_NODAD
	}
	head := nl.NewIfAddrmsg(family)
	head.Index, head.Prefixlen = uint32(link.Attrs().Index), uint8(ip.BitLen())
	lifetimes := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Prefered: 0, Valid: math.MaxUint32}} // too much for netlink.Addr on 32 bits
	r := nl.NewNetlinkRequest(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK)
	r.AddData(head)
	r.AddData(nl.NewRtAttr(unix.IFA_LOCAL, ip.AsSlice()))
	r.AddData(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(flags)))
	r.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, lifetimes.Serialize()))
	if _, err := r.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("add %s to %s: %w", ip, link.Attrs().Name, err)
	}
	return nil
}

// IsFloating says whether an address of the kernel was made by [AddFloating].
func IsFloating(a netlink.Addr) bool {
	const marks = unix.IFA_F_NOPREFIXROUTE | unix.IFA_F_DEPRECATED | unix.IFA_F_PERMANENT
	return a.Flags&marks == marks && PrefixOf(a).IsSingleIP()
}

// PrefixOf is an address with the prefix length of its network.
func PrefixOf(a netlink.Addr) netip.Prefix {
	ip, _ := netip.AddrFromSlice(a.IP)
	bits, _ := cmp.Or(a.Peer, a.IPNet).Mask.Size() // on a point-to-point link it is given with the peer
	return netip.PrefixFrom(ip.Unmap(), bits)
}

// Address is an address on a link.
type Address struct {
	Prefix netip.Prefix
	Link   netlink.Link
}

// HasCarrier says whether a link can carry packets. One whose driver doesn't tell counts as able.
func HasCarrier(link netlink.Link) bool { return link.Attrs().RawFlags&unix.IFF_RUNNING != 0 }

// isBetterThan prefers a link with a carrier, and then the narrower network.
func (a Address) isBetterThan(other Address) bool {
	if other.Link != nil && HasCarrier(a.Link) != HasCarrier(other.Link) {
		return HasCarrier(a.Link)
	}
	return a.Prefix.Bits() > other.Prefix.Bits()
}

// List returns the machine's own lasting addresses on links that are up and have neighbours, and
// the floating addresses that it has on any link.
func List() (own, floats []Address, err error) {
	all, err := dump.Consistent(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, nil, fmt.Errorf("list the machine's addresses: %w", err)
	}
	links := map[int]netlink.Link{}
	for _, a := range all {
		p := PrefixOf(a)
		if !p.Addr().IsGlobalUnicast() || p.Addr().Is6() && a.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DADFAILED) != 0 {
			continue
		}
		if links[a.LinkIndex] == nil {
			if links[a.LinkIndex], err = netlink.LinkByIndex(a.LinkIndex); errors.As(err, &netlink.LinkNotFoundError{}) {
				continue
			} else if err != nil {
				return nil, nil, fmt.Errorf("look up the link of %s: %w", p, err)
			}
		}
		switch link := links[a.LinkIndex]; {
		case IsFloating(a):
			floats = append(floats, Address{p, link})
		case link.Attrs().Flags&(net.FlagUp|net.FlagLoopback|net.FlagPointToPoint) == net.FlagUp &&
			!network.ForContainers(link.Attrs().Name):
			own = append(own, Address{p, link})
		}
	}
	return own, floats, nil
}

// LinkFor returns the link for a floating address: the one with the narrowest network that fits,
// among those with a carrier if there are any. With a name, only that link fits, whatever its network.
func LinkFor(address netip.Prefix, name string, own []Address) (netlink.Link, error) {
	var best Address
	for _, a := range own {
		if a.Prefix.Addr() == address.Addr() {
			return nil, fmt.Errorf("add %s: it is this machine's own address on %s; choose a free one for Address=", address, a.Link.Attrs().Name)
		}
		fits := name == a.Link.Attrs().Name || name == "" && floating.Fits(address, a.Prefix)
		if fits && a.isBetterThan(best) {
			best = a
		}
	}
	if best.Link == nil && name != "" {
		return nil, fmt.Errorf("add %s: this machine has no link %s that is up and has an address of its own; see ip address, and AddressLink=", address, name)
	}
	if best.Link == nil {
		return nil, fmt.Errorf("add %s: no link of this machine is up and on that network; give the machine an address of its own in %s", address, address.Masked())
	}
	return best.Link, nil
}

// Watch signals changed after each change of a link or an address, until ctx ends. It also does so
// once it has begun to watch. changed needs a buffer of one.
func Watch(ctx context.Context, changed chan<- struct{}) error {
	return watch(ctx, changed, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_LINK)
}

// WatchAddresses is Watch without the changes of links.
func WatchAddresses(ctx context.Context, changed chan<- struct{}) error {
	return watch(ctx, changed, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
}

func watch(ctx context.Context, changed chan<- struct{}, groups ...int) error {
	events, err := kernelwatch.Subscribe(unix.NETLINK_ROUTE, groups...)
	if err != nil {
		return fmt.Errorf("watch the machine's addresses: %w", err)
	}
	defer events.Close()
	signal := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	signal()
	return events.Run(ctx, nil, signal)
}
