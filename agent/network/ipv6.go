package network

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/publish"
)

// IPv6 is for named networks that ask for it. Its addresses are kept as text,
// since nsrun only passes them on.

// ParseSubnet6 reads an IPv6 network, written in the one form that an address can be
// appended to: fd00:1::/64.
func ParseSubnet6(s string) (string, error) {
	base, bits, _ := strings.Cut(strings.ToLower(s), "/")
	n, err := strconv.Atoi(bits)
	groups, short := strings.CutSuffix(base, "::")
	const groupBits, hostBits = 16, 24 // room for the last part of any IPv4 address
	if err != nil || !publish.IsAddress(base) || !short || strings.Contains(groups, "::") || n < groupBits || n > 128-hostBits || (strings.Count(groups, ":")+1)*groupBits > n {
		return "", fmt.Errorf("%q is not an IPv6 network; write for example fd00:1::/64", s)
	}
	return base + "/" + bits, nil
}

// OwnSubnet6 is a network of private IPv6 addresses that nobody else has: its digits
// are those of a random id.
func OwnSubnet6(id string) string {
	group := func(digits string) string { return cmp.Or(strings.TrimLeft(digits, "0"), "0") }
	return fmt.Sprintf("fd%s:%s:%s::/64", id[:2], group(id[2:6]), group(id[6:10]))
}

// Address6 is the IPv6 address that goes with an IPv4 one on n, with the same place in
// the network; empty where n has none.
func (n Named) Address6(a Address) string {
	base, _, ok := strings.Cut(n.Subnet6, "/")
	if !ok {
		return ""
	}
	place := uint32(a - n.Subnet.Base) // not as an address
	if high := place >> 16; high > 0 {
		return fmt.Sprintf("%s%x:%x", base, high, place&0xffff)
	}
	return fmt.Sprintf("%s%x", base, place)
}

// UnderSystemd says whether systemd runs, in the network namespace that we are in.
func UnderSystemd() bool {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return false
	}
	var own, first unix.Stat_t
	return unix.Stat("/proc/thread-self/ns/net", &own) == nil && unix.Stat("/proc/1/ns/net", &first) == nil && own.Ino == first.Ino
}

// ServesIPv6 says whether there can be a process that copies for IPv6 callers, see
// package proxy: systemd can run it, and the machine has IPv6.
func ServesIPv6() bool {
	if !UnderSystemd() {
		return false
	}
	addresses, err := os.ReadFile("/proc/thread-self/net/if_inet6")
	return err == nil && len(addresses) > 0
}

// Sender6 is [Sender] for IPv6, NotSender6 [NotSender].
func Sender6(subnet string) Match    { return Match("ip6 saddr " + subnet) }
func NotSender6(subnet string) Match { return Match("ip6 saddr != " + subnet) }

// Chains6 are those of the table for IPv6, none where no network has that. Published
// ports aren't in it: a process copies for their callers.
func (r Ruleset) Chains6() []Chain {
	var within, in, out, leaving, marking []Rule
	for _, n := range r.Nets {
		if n.Subnet6 == "" {
			continue
		}
		marking = append(marking, rule(SetMark, Unmarked, From(n.Link)), rule(SetMark, Unmarked, Match("ip6 daddr "+n.Subnet6)))
		within = append(within, rule(Accept, From(n.Link), To(n.Link)))
		if n.Internal {
			within = append(within, rule(Drop, From(n.Link)), rule(Drop, To(n.Link)))
			continue
		}
		in = append(in, rule(Accept, To(n.Link), Established), rule(Drop, To(n.Link)))
		out = append(out, rule(Drop, From(n.Link), NotSender6(n.Subnet6)), rule(Accept, From(n.Link)))
		leaving = append(leaving, rule(Masquerade, NotTo(n.Link), Sender6(n.Subnet6)))
	}
	if within == nil {
		return nil
	}
	passing := slices.Concat(within, in, out)
	return append(markForwarded(marking), Chain{"leaving", "nat", "postrouting", 100, leaving}, Chain{"passing", "filter", "forward", 0, passing})
}

// String6 is the table for IPv6 as nft(8) reads it.
func (r Ruleset) String6() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table ip6 %s {\n", Table)
	writeChains(&b, r.Chains6())
	b.WriteString("}\n")
	return b.String()
}
