package tunnel

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// unreachableMetric puts our unreachable routes behind all others, and identifies them.
const unreachableMetric = network.UnreachableMetric

// route is what we compare of a route.
type route struct {
	source netip.Addr
	mtu    int // zero: not known
}

// AddUnreachable adds the plan's unreachable routes. It may run beside the methods of a [Tunnel].
func AddUnreachable(p Plan) (err error) {
	for _, prefix := range p.Unreachable {
		err = errors.Join(err, addUnreachable(prefix))
	}
	return err
}

func addUnreachable(p netip.Prefix) error {
	// systemd-networkd deletes the routes of all other protocols that it has not made.
	r := netlink.Route{Dst: netOf(p), Type: unix.RTN_UNREACHABLE, Priority: unreachableMetric, Protocol: unix.RTPROT_KERNEL}
	if err := netlink.RouteAdd(&r); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add the unreachable route %s: %w", p, err)
	}
	return nil
}

// setUnreachable makes our unreachable routes equal to wanted, adding first.
func (t *Tunnel) setUnreachable(wanted []netip.Prefix) error {
	present, err := t.kernel.RouteListFiltered(unix.AF_INET, &netlink.Route{Type: unix.RTN_UNREACHABLE}, netlink.RT_FILTER_TYPE)
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	surplus := map[netip.Prefix]netlink.Route{}
	for _, r := range present {
		if r.Priority == unreachableMetric {
			surplus[prefixOf(r.Dst)] = r
		}
	}
	for _, p := range wanted {
		if _, ok := surplus[p]; !ok {
			if err := addUnreachable(p); err != nil {
				return err
			}
		}
		delete(surplus, p)
	}
	return t.deleteRoutes(surplus)
}

func (t *Tunnel) deleteRoutes(routes map[netip.Prefix]netlink.Route) (err error) {
	for p, r := range routes {
		r.Flags = 0 // the kernel reports linkdown, but doesn't take it
		if failed := t.kernel.RouteDel(&r); failed != nil && !errors.Is(failed, unix.ESRCH) {
			err = errors.Join(err, fmt.Errorf("delete the route %s: %w", p, failed))
		}
	}
	return err
}

// setRoutes makes the routes into the link equal to wanted. A route whose mtu is unknown keeps
// the one it has, which probes have found before this process started.
func (t *Tunnel) setRoutes(link netlink.Link, wanted map[netip.Prefix]route) error {
	present, err := t.kernel.RouteList(link, unix.AF_INET)
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	surplus := map[netip.Prefix]netlink.Route{}
	for _, r := range present {
		surplus[prefixOf(r.Dst)] = r
	}
	for p, want := range wanted {
		is, ok := surplus[p]
		delete(surplus, p)
		if want.mtu == 0 {
			want.mtu = is.MTU
		}
		if want.mtu >= link.Attrs().MTU {
			want.mtu = 0
		}
		if ok && is.MTU == want.mtu && is.Src.Equal(want.source.AsSlice()) {
			continue
		}
		r := netlink.Route{LinkIndex: link.Attrs().Index, Dst: netOf(p), Src: want.source.AsSlice(), MTU: want.mtu, Scope: unix.RT_SCOPE_LINK, Protocol: unix.RTPROT_KERNEL}
		set := t.kernel.RouteAdd // which leaves somebody else's route alone
		if ok {
			set = t.kernel.RouteReplace
		}
		if failed := set(&r); failed != nil {
			err = errors.Join(err, fmt.Errorf("add the route %s: %w; see ip route show %[1]s", p, failed))
		}
	}
	return errors.Join(err, t.deleteRoutes(surplus))
}

// setAddresses gives the link exactly the machine's gateway addresses. It adds first: a link
// without any address loses its routes.
func (t *Tunnel) setAddresses(link netlink.Link, p Plan) error {
	present, err := t.kernel.AddrList(link, unix.AF_INET)
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	surplus := map[netip.Prefix]netlink.Addr{}
	for _, a := range present {
		surplus[prefixOf(a.IPNet)] = a
	}
	for _, s := range p.Networks {
		gateway := netip.PrefixFrom(s.Own.Gateway(), 32)
		if _, ok := surplus[gateway]; !ok {
			if failed := t.kernel.AddrReplace(link, &netlink.Addr{IPNet: netOf(gateway)}); failed != nil {
				err = errors.Join(err, fmt.Errorf("add the address %s: %w", gateway, failed))
			}
		}
		delete(surplus, gateway)
	}
	for p, a := range surplus {
		if failed := t.kernel.AddrDel(link, &a); failed != nil {
			err = errors.Join(err, fmt.Errorf("delete the address %s: %w", p, failed))
		}
	}
	return err
}
