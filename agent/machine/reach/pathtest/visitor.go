package pathtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/linux/thread"
	"github.com/clusterd/clusterd/registry/network/reach"
)

// visitorLink is admitted by none of our rules, so a firewall treats it as the outside.
const visitorLink = "clusterd-try"

var visitorGateway, visitorAddress = netip.MustParseAddr("169.254.86.5"), netip.MustParseAddr("169.254.86.6")

// visitor is a network namespace that stands in for another host. It and its link end with this
// process at the latest.
type visitor struct {
	ns       netns.NsHandle
	link     netlink.Link
	listener net.Listener
}

func inside(ns netns.NsHandle, do func() error) error {
	return thread.Run(func() error {
		if err := netns.Set(ns); err != nil {
			return err
		}
		return do()
	})
}

func dialFrom(ns netns.NsHandle) dialer {
	return func(ctx context.Context, protocol string, to netip.AddrPort) (conn net.Conn, err error) {
		err = inside(ns, func() (err error) {
			conn, err = dialHere(ctx, protocol, to)
			return err
		})
		return conn, err
	}
}

func newVisitor() (*visitor, error) {
	v := &visitor{}
	if err := thread.Run(func() (err error) { v.ns, err = netns.New(); return err }); err != nil {
		return nil, fmt.Errorf("make a network namespace: %w", err)
	}
	if err := v.connect(); err != nil {
		v.close()
		return nil, fmt.Errorf("set up the link %s: %w", visitorLink, err)
	}
	return v, nil
}

func (v *visitor) connect() error {
	// With an address of ours, udev doesn't replace it while the visitor has the first in its cache.
	attributes := netlink.LinkAttrs{Name: visitorLink, HardwareAddr: append([]byte{2, 0}, visitorGateway.AsSlice()...)}
	link := &netlink.Veth{LinkAttrs: attributes, PeerName: "eth0", PeerNamespace: netlink.NsFd(v.ns)}
	if err := netlink.LinkAdd(link); err != nil {
		return err
	}
	v.link = link
	forwarding := os.WriteFile("/proc/sys/net/ipv4/conf/"+visitorLink+"/forwarding", []byte("2"), 0) // 2 marks it as ours; see package network
	return errors.Join(forwarding, bringUp(visitorLink, visitorGateway), inside(v.ns, func() (err error) {
		if err := errors.Join(bringUp("eth0", visitorAddress), netlink.RouteAdd(&netlink.Route{Gw: visitorGateway.AsSlice()})); err != nil {
			return err
		}
		v.listener, err = net.Listen("tcp4", netip.AddrPortFrom(visitorAddress, 0).String())
		return err
	}))
}

func bringUp(name string, address netip.Addr) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	return errors.Join(netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(30, 32)}}), netlink.LinkSetUp(link))
}

// address is where the visitor takes connections.
func (v *visitor) address() netip.AddrPort { return v.listener.Addr().(*net.TCPAddr).AddrPort() }

func (v *visitor) witness(ctx context.Context) Witness {
	return func(c reach.Callback) (reach.Called, error) { return dialFrom(v.ns).callBack(ctx, c) }
}

func (v *visitor) close() {
	if v.listener != nil {
		v.listener.Close()
	}
	if v.link != nil {
		_ = netlink.LinkDel(v.link) // otherwise it goes with the namespace, a little later
	}
	v.ns.Close()
}
