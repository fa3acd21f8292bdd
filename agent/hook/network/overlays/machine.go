package overlays

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
	"github.com/clusterd/clusterd/agent/network/overlay/drain"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/hostname"
)

// OnThisMachine is the Config of a real machine, on which nsrun keeps its named networks in named.
func OnThisMachine(named network.Definitions, follow Follow, log *slog.Logger) Config {
	records, err := network.Open(network.RunDir)
	return Config{
		Follow:         follow,
		Routes:         func() ([]Route, error) { return routesHere(named) },
		Alive:          func(c Container) bool { return alive(c.PID, c.Start) },
		AwaitWithdrawn: tunnelprobe.AwaitWithdrawn,
		Drain:          drain.Await,
		Containers: func() ([]Container, error) {
			if err != nil {
				return nil, err
			}
			return containersIn(records)
		},
		Watch: func(ctx context.Context, changed func()) {
			if err == nil {
				healthwatch.Changes(ctx, records.LiveDir(), log, changed)
			}
		},
		Defined: func(n unit.Network) netip.Prefix {
			defined, err := network.Overlays.Find(string(n))
			if err != nil {
				return netip.Prefix{}
			}
			return prefixOf(defined.Subnet)
		},
	}
}

func alive(pid int, start uint64) bool { return (&store.Live{PID: pid, Start: start}).Alive() }

func addressOf(a network.Address) netip.Addr { return netip.AddrFrom4([4]byte(a.Bytes())) }

func prefixOf(p network.Prefix) netip.Prefix { return netip.PrefixFrom(addressOf(p.Base), p.Bits) }

func containersIn(dir *network.Dir) (all []Container, err error) {
	records, err := dir.Records()
	for _, r := range records {
		c := Container{Name: r.Name, Unit: unit.Name(r.Unit), PID: r.PID, Start: r.Start, Addresses: map[unit.Network]netip.Addr{}}
		if hostname.IsDefault(r.Host) {
			c.HostName = r.Host
		}
		for _, e := range r.Endpoints {
			if e.Overlay {
				c.Addresses[unit.Network(e.Name)] = addressOf(e.Address)
			}
		}
		if r.Pending { // it keeps its machine subnet in use, but takes no calls yet
			c.Unit = ""
		}
		if len(c.Addresses) > 0 && alive(r.PID, r.Start) {
			all = append(all, c)
		}
	}
	return all, err
}

// routesHere lists the kernel's routes and addresses, and the subnets of named networks, which
// have no route while they have no container.
func routesHere(named network.Definitions) ([]Route, error) {
	links, err := dump.Consistent(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list the machine's links: %w", err)
	}
	routes, err := dump.Consistent(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list the machine's routes: %w", err)
	}
	defined, err := named.List()
	if err != nil {
		return nil, err
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	var all []Route
	for _, n := range defined {
		all = append(all, Route{prefixOf(n.Subnet), fmt.Sprintf("the subnet %s of the network %s", n.Subnet, n.Name)})
	}
	return append(all, foreignRoutes(routes, names)...), nil
}

// foreignRoutes are the main table's routes and the local addresses, without those that overlay
// networks have made. links has the links' names by index.
func foreignRoutes(routes []netlink.Route, links map[int]string) (all []Route) {
	for _, r := range routes {
		link := links[r.LinkIndex]
		if r.Dst == nil || r.Type == unix.RTN_UNREACHABLE || link == network.Tunnel || strings.HasPrefix(link, network.OverlayLinkPrefix) {
			continue
		}
		to, err := netip.ParsePrefix(r.Dst.String())
		on := ""
		if link != "" {
			on = " on " + link
		}
		switch {
		case err != nil:
		case r.Table == unix.RT_TABLE_MAIN:
			all = append(all, Route{to, fmt.Sprintf("the route to %s%s", to, on)})
		case r.Table == unix.RT_TABLE_LOCAL && r.Type == unix.RTN_LOCAL:
			all = append(all, Route{to, fmt.Sprintf("the address %s%s", to.Addr(), on)})
		}
	}
	slices.SortStableFunc(all, func(a, b Route) int { return cmp.Compare(a.To.Bits(), b.To.Bits()) }) // a subnet says more than an address in it
	return all
}
