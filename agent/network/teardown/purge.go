package teardown

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/agent/network/bridge"
)

// Network removes our bridges, tunnel, addresses, routes and firewall rules. It refuses while a
// container is connected.
func Network(d *network.Dir, alive bridge.Alive) error {
	all, err := d.Records()
	if err != nil {
		return err
	}
	if live, _ := network.Split(all, alive); len(live) > 0 {
		return fmt.Errorf("the container %s still uses the network; stop it first", live[0].Name)
	}
	if err := os.RemoveAll(string(network.Overlays)); err != nil {
		return err
	}
	// The tables guard the links and forwarding, so they go last.
	if err := errors.Join(removeLinks(), bridge.Reconcile(d, alive)); err != nil {
		return err
	}
	return errors.Join(removeNamesAddress(), announced.Set(netip.Addr{}), removeRoutes(), removeTables())
}

func removeLinks() error {
	for _, name := range []string{network.Tunnel, network.ResolvedLink} {
		link, err := netlink.LinkByName(name)
		if errors.As(err, new(netlink.LinkNotFoundError)) {
			continue
		}
		if err == nil {
			err = netlink.LinkDel(link)
		}
		if err != nil {
			return fmt.Errorf("remove the link %s: %w", name, err)
		}
	}
	return nil
}

func removeNamesAddress() error {
	loopback, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrDel(loopback, &netlink.Addr{IPNet: netlink.NewIPNet(network.NamesFar.Bytes())})
	}
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove the address %s: %w", network.NamesFar, err)
	}
	return nil
}

func removeRoutes() error {
	routes, err := netlink.RouteListFiltered(unix.AF_INET, &netlink.Route{Type: unix.RTN_UNREACHABLE}, netlink.RT_FILTER_TYPE)
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		if r.Priority != network.UnreachableMetric {
			continue
		}
		if err := netlink.RouteDel(&r); err != nil {
			return fmt.Errorf("remove the route %s: %w", r.Dst, err)
		}
	}
	return nil
}

func removeTables() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	tables, err := c.ListTables()
	if err != nil {
		return fmt.Errorf("list nftables' tables: %w", err)
	}
	for _, t := range tables {
		if network.IsOurTable(t.Name) {
			c.DelTable(t)
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("remove our tables of nftables: %w", err)
	}
	return nil
}
