package pathtest

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
)

// liveContainers returns those that are connected to a bridge.
func liveContainers() (network.State, []network.Record, error) {
	d, err := network.Open(network.RunDir)
	if err != nil {
		return network.State{}, nil, err
	}
	state, exists, err := d.State()
	if !exists {
		return state, nil, err
	}
	all, err := d.Records()
	live, _ := network.Split(all, runtime.Alive)
	return state, slices.DeleteFunc(live, func(r network.Record) bool { return r.Pending }), err
}

// NetworksInUse returns a text that changes when a network gets its first container here, or its
// first other machine, or loses the last. It needs no capability.
func NetworksInUse() string {
	_, live, err := liveContainers()
	used := map[string]bool{}
	for _, r := range live {
		for _, e := range r.All() {
			used[e.Network] = true
		}
	}
	return fmt.Sprint(used, slices.Sorted(maps.Keys(farGateways())), err)
}

// publishedPorts returns those that are published at an address, and obey no firewall.
func publishedPorts(live []network.Record, at netip.Addr, hasFirewall bool) (all []string) {
	for _, r := range live {
		for _, f := range r.Ports {
			obeys := hasFirewall && f.Unaddressed && !network.SystemPorts.IsOpen(r.Unit)
			if !obeys && f.ByIPv4() && f.Address.String() == at.String() {
				all = append(all, fmt.Sprintf("%d/%s", f.Port, f.Protocol))
			}
		}
	}
	slices.Sort(all)
	return all
}

// unplugged returns the cables of containers that lead to no bridge.
func unplugged(live []network.Record) (cables []string) {
	for _, r := range live {
		link, err := netlink.LinkByName(network.LinkName(r.ID)) // it is gone if the container has ended
		if err == nil && link.Attrs().MasterIndex == 0 {
			cables = append(cables, link.Attrs().Name)
		}
	}
	return cables
}

// mayFilter says whether a container may have routes and a firewall of its own, as a VPN client
// has. Its lost packets say nothing about the machine.
func mayFilter(r network.Record) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID)) // one that has ended is of no use either
	_, rest, _ := strings.Cut(string(status), "\nCapBnd:")
	var capabilities uint64
	_, err := fmt.Sscanf(rest, "%x", &capabilities)
	return err != nil || capabilities&(1<<unix.CAP_NET_ADMIN) != 0
}
