package machine

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	links "github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/agent/network/dump"
	ours "github.com/clusterd/clusterd/agent/network/own"

	"golang.org/x/sys/unix"
)

// Choice says which of a machine's addresses the others are to know it by.
type Choice struct {
	Asked   string // an address, an interface or a network such as 10.0.0.0/8; empty: any
	Was     string // the one it is known by; empty: none
	Network string // the network of that address; empty: not known
}

// Choose returns the address that the others are to know this machine by, and its network,
// which is empty if it isn't known. The one it was known by stays if it can; without one
// that was asked for, the next one is on the same network if there is any.
func Choose(root string, c Choice) (address, network string, err error) {
	return chooseFrom(own(root), root, c)
}

// Has says whether an interface that leads to other machines has an address.
func Has(ip netip.Addr) bool {
	return slices.ContainsFunc(own(""), func(a located) bool { return a.prefix.Addr() == ip && a.on != "lo" })
}

func chooseFrom(has []located, root string, c Choice) (address, network string, err error) {
	has = slices.DeleteFunc(slices.Clone(has), func(a located) bool { return links.ForOverlays(a.on) })
	address = choose(has, c)
	switch {
	case address == "" && c.Asked != "":
		return "", "", fmt.Errorf("find this machine's address: Address=%s is neither an address, nor an interface or a network where it has one; ip address shows its addresses", c.Asked)
	case address == "" && c.Was == "":
		address, err = first(has, root)
	case address == "":
		// Its cable may be unplugged: what is left then, such as a bridge for containers, does not lead to it.
		if address = byDefaultRoute(root, addresses(has)); address == "" {
			err = fmt.Errorf("find this machine's address: it has lost %s, and there is neither another one on that network nor a default route; give it one, or set Address= in clusterd.conf", c.Was)
		}
	}
	if slices.ContainsFunc(has, func(a located) bool { return a.tentative && a.prefix.Addr().String() == address }) {
		return "", "", fmt.Errorf("find this machine's address: the kernel still checks that no other host has %s; try again in a moment", address)
	}
	return address, networkOf(has, address), err
}

// choose is Choose among the addresses that a machine has; empty: none is better than others.
func choose(has []located, c Choice) string {
	if ip, err := netip.ParseAddr(c.Asked); err == nil {
		return ip.String()
	}
	if c.Asked == "" {
		return pick(has, c.Was, func(a located) bool { return a.prefix.Masked().String() == c.Network })
	}
	fits := func(a located) bool { return a.on == c.Asked }
	if wanted, err := netip.ParsePrefix(c.Asked); err == nil {
		fits = func(a located) bool { return wanted.Contains(a.prefix.Addr()) }
	}
	return pick(slices.DeleteFunc(slices.Clone(has), func(a located) bool { return !fits(a) }), c.Was, fits)
}

// located is an address, and the interface that has it.
type located struct {
	on     string
	prefix netip.Prefix
	apart  bool // no way to others leads over it: it is down, or a loopback
	// tentative says that nobody can listen at it yet: the kernel checks a new IPv6 address
	// for a second or two.
	tentative bool
}

// own returns this machine's addresses except floating and announced ones, those that last first.
func own(root string) []located {
	var all []located
	links, addresses, _ := dump.Interfaces() // what is missing is reported later
	slices.SortFunc(links, func(a, b netlink.Link) int { return a.Attrs().Index - b.Attrs().Index })
	for _, link := range links {
		i := link.Attrs()
		for _, a := range addresses {
			if a.LinkIndex != i.Index || ours.IsFloating(a) || announced.Is(a) {
				continue
			}
			if prefix := ours.PrefixOf(a); prefix.IsValid() {
				all = append(all, located{on: i.Name, prefix: prefix, apart: i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0})
			}
		}
	}
	states, _ := os.ReadFile(filepath.Join("/", root, "proc/net/if_inet6")) // no file: no IPv6
	return withStates(all, string(states))
}

// withStates adds what the text of /proc/net/if_inet6 says of IPv6 addresses. One that
// another host has, too, is left out. Those for privacy, which change every day, and those
// that are being given up come last.
func withStates(all []located, states string) []located {
	flags := map[netip.Addr]uint64{}
	for line := range strings.Lines(states) {
		f := strings.Fields(line)
		if len(f) < 6 {
			continue
		}
		raw, _ := hex.DecodeString(f[0]) // a wrong text gives no address below
		if ip, ok := netip.AddrFromSlice(raw); ok {
			flags[ip], _ = strconv.ParseUint(f[4], 16, 32)
		}
	}
	var lasting, fleeting []located
	for _, a := range all {
		f := flags[a.prefix.Addr()]
		a.tentative = f&unix.IFA_F_TENTATIVE != 0
		switch {
		case f&unix.IFA_F_DADFAILED != 0:
		case f&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED) != 0:
			fleeting = append(fleeting, a)
		default:
			lasting = append(lasting, a)
		}
	}
	return append(lasting, fleeting...)
}

// pick returns the address that the machine was known by, if it is among some, or the first
// that others can reach and that fits, IPv4 before IPv6.
func pick(some []located, was string, fits func(located) bool) string {
	found := ""
	for _, a := range some {
		ip := a.prefix.Addr()
		switch {
		case ip.String() == was:
			return was
		case ip.IsGlobalUnicast() && fits(a) && (found == "" || ip.Is4() && strings.Contains(found, ":")):
			found = ip.String()
		}
	}
	return found
}

func networkOf(some []located, address string) string {
	for _, a := range some {
		if a.prefix.Addr().String() == address {
			return a.prefix.Masked().String()
		}
	}
	return ""
}

// Address returns the first global address of the interface with the default
// route; IPv4 is preferred. Without such a route, it is that of the only
// interface, other than loopback and bridges for containers, that has one.
func Address(root string) (string, error) {
	return first(own(root), root)
}

func first(has []located, root string) (string, error) {
	some := addresses(has)
	if a := byDefaultRoute(root, some); a != "" {
		return a, nil
	}
	if len(some) > 1 {
		maps.DeleteFunc(some, func(on, _ string) bool { return links.ForContainers(on) })
	}
	if len(some) == 1 {
		for _, a := range some {
			return a, nil
		}
	}
	return "", fmt.Errorf("find this machine's address: there is no default route, and %d interfaces have an address; set Address= in clusterd.conf", len(some))
}

// addresses are those by which others can reach an interface, one for each, IPv4 first.
func addresses(has []located) map[string]string {
	some := map[string]string{}
	for _, a := range has {
		if ip := a.prefix.Addr(); !a.apart && ip.IsGlobalUnicast() && (some[a.on] == "" || ip.Is4() && strings.Contains(some[a.on], ":")) {
			some[a.on] = ip.String()
		}
	}
	return some
}

// byDefaultRoute picks that of the interface with the default route; empty: it has none.
func byDefaultRoute(root string, some map[string]string) string {
	routes, _ := os.ReadFile(filepath.Join("/", root, "proc/net/route")) // no file: no IPv4
	routes6, _ := os.ReadFile(filepath.Join("/", root, "proc/net/ipv6_route"))
	return cmp.Or(some[defaultInterface(string(routes))], some[defaultInterface6(string(routes6))])
}

// defaultInterface finds the interface of the default route with the lowest
// metric in the text of /proc/net/route.
func defaultInterface(routes string) string {
	name, best := "", uint64(1)<<33
	for line := range strings.Lines(routes) {
		f := strings.Fields(line)
		if len(f) < 8 || f[1] != "00000000" || f[7] != "00000000" {
			continue
		}
		if metric, err := strconv.ParseUint(f[6], 10, 32); err == nil && metric < best {
			name, best = f[0], metric
		}
	}
	return name
}

// defaultInterface6 does so for /proc/net/ipv6_route.
func defaultInterface6(routes string) string {
	name, best := "", uint64(1)<<33
	for line := range strings.Lines(routes) {
		f := strings.Fields(line)
		if len(f) < 10 || strings.Trim(f[0], "0") != "" || f[1] != "00" || f[9] == "lo" {
			continue
		}
		if metric, err := strconv.ParseUint(f[5], 16, 32); err == nil && metric < best {
			name, best = f[9], metric
		}
	}
	return name
}
