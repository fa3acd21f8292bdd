package machine

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/network/hostroutes"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Routes returns the routes for the machine's record. It reads all tables, since a VPN may have its own.
func Routes() ([]string, error) {
	routes, err := dump.Consistent(func() ([]netlink.Route, error) {
		anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
		return netlink.RouteListFiltered(netlink.FAMILY_V4, anyTable, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list the machine's routes: %w", err)
	}
	links, err := dump.Consistent(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list the machine's links: %w", err)
	}
	names := map[int]string{}
	for _, link := range links {
		names[link.Attrs().Index] = link.Attrs().Name
	}
	return destinations(routes, names), nil
}

// destinations leaves out the routes of overlay networks, and those of bridges in their default range,
// which come and go with containers. A link without a name has just been deleted, and may have been ours.
func destinations(routes []netlink.Route, links map[int]string) []string {
	var all []netip.Prefix
	for _, r := range routes {
		to, err := netip.ParsePrefix(r.Dst.String())
		if err != nil || slices.Contains([]int{unix.RTN_UNREACHABLE, unix.RTN_THROW}, r.Type) {
			continue
		}
		link := links[r.LinkIndex]
		isGone := link == "" && r.LinkIndex != 0
		isBridge := strings.HasPrefix(link, "nsr") && inside.BridgeRange.Contains(to.Addr())
		if !isGone && !isBridge && !network.ForOverlays(link) {
			all = append(all, to)
		}
	}
	return hostroutes.ForRecord(all)
}

// WatchRoutes calls report with the result of [Routes], and again when that has changed, until ctx ends.
func WatchRoutes(ctx context.Context, report func(routes []string, err error)) error {
	events, err := kernelwatch.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV4_ROUTE)
	if err != nil {
		return fmt.Errorf("watch the machine's routes: %w", err)
	}
	defer events.Close()
	var last string
	read := func() {
		const restFactor = 20 // a router's tables are large, and change all the time
		begun := time.Now()
		routes, err := Routes()
		if now := fmt.Sprint(routes, err); now != last {
			last = now
			report(routes, err)
		}
		backoff.Sleep(ctx, max(time.Second, restFactor*time.Since(begun)))
	}
	read()
	return events.Run(ctx, nil, read)
}
