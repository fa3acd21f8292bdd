package own

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// Floating is how the kernel gets a floating address. Alone in its prefix, it is neither the primary
// of other addresses nor their secondary, and no route has it as its source. IPv6 chooses no
// deprecated address as a source.
func Floating(ip netip.Addr) *netlink.Addr {
	a := &netlink.Addr{
		IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())},
		Flags: unix.IFA_F_NOPREFIXROUTE, ValidLft: math.MaxUint32, PreferedLft: 0,
	}
	if ip.Is6() {
		a.Flags |= unix.IFA_F_NODAD
	}
	return a
}

// IsFloating says whether an address of the kernel was made by [Floating].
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

// ForContainers says whether an interface is, by its name, a bridge that leads to no other machine.
func ForContainers(name string) bool {
	return ForOverlays(name) || slices.ContainsFunc([]string{"nsr", "docker", "podman"}, func(p string) bool { return strings.HasPrefix(name, p) })
}

// ForOverlays says whether an interface belongs to overlay networks. Its address is never the
// machine's, even if it is in the network that Address= names.
func ForOverlays(name string) bool {
	return name == network.Tunnel || strings.HasPrefix(name, network.OverlayLinkPrefix)
}

// Address is an address on a link.
type Address struct {
	Prefix netip.Prefix
	Link   netlink.Link
}

// List returns the machine's own lasting addresses on links that are up and have neighbours, and
// the floating addresses that it has on any link.
func List() (own, floating []Address, err error) {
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
			floating = append(floating, Address{p, link})
		case link.Attrs().Flags&(net.FlagUp|net.FlagLoopback|net.FlagPointToPoint) == net.FlagUp && !ForContainers(link.Attrs().Name):
			own = append(own, Address{p, link})
		}
	}
	return own, floating, nil
}

// Watch signals changed after each change of a link or an address, until ctx ends. It also does so
// once it has begun to watch. changed needs a buffer of one.
func Watch(ctx context.Context, changed chan<- struct{}) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("watch the machine's addresses: %w", err)
	}
	events := os.NewFile(uintptr(fd), "netlink")
	defer events.Close()
	err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR})
	defer context.AfterFunc(ctx, func() { events.Close() })()
	for unread := make([]byte, 1); err == nil || errors.Is(err, unix.ENOBUFS); _, err = events.Read(unread) {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watch the machine's addresses: %w", err)
}
