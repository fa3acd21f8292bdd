package bridge

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// IPv4 callers are led to a container before a firewall looks at what is for the
// machine itself, and firewalls let pass what was led elsewhere. IPv6 callers are
// served by a process of the machine, as with docker's default network: a firewall
// has to let them in.

// firewall is a firewall that drops what the machine wasn't told to accept.
type firewall struct {
	name   string
	family nftables.TableFamily
	table  string
	asks   string // the name prefix of the chains that say what the machine accepts
	allow  string // how to allow a port
}

var guards = []firewall{
	{"firewalld", nftables.TableFamilyINet, "firewalld", "filter_IN_", "firewall-cmd --permanent --add-port=%d/%s && firewall-cmd --reload"},
	{"ufw", nftables.TableFamilyIPv6, "filter", "ufw6-user-input", "ufw allow %d/%s"},
}

// CallersWarning says what an operator has to allow so that IPv6 callers reach
// ports; nothing when none could call, or all may.
func CallersWarning(ports []network.Forward) string {
	ports = slices.DeleteFunc(slices.Clone(ports), func(f network.Forward) bool { return f.IPv6 == "" || f.IPv6 == "::1" })
	addresses, _ := os.ReadFile("/proc/thread-self/net/if_inet6")
	if len(ports) == 0 || !reachable(string(addresses)) {
		return ""
	}
	c, err := nftables.New()
	if err != nil {
		return ""
	}
	return firewallWarning(c, ports)
}

func firewallWarning(c *nftables.Conn, ports []network.Forward) string {
	for _, g := range guards {
		if f := g.firstBlocked(c, ports); f != nil {
			return fmt.Sprintf("%s is active and doesn't allow port %d/%s, so others reach it by IPv4 only; for IPv6 clients: %s",
				g.name, f.Port, f.Protocol, fmt.Sprintf(g.allow, f.Port, f.Protocol))
		}
	}
	return ""
}

// reachable says whether others can reach an address of the machine; the kernel lists
// them with their scope in the fourth column, and 00 is global.
func reachable(addresses string) bool {
	for line := range strings.Lines(addresses) {
		if column := strings.Fields(line); len(column) > 3 && column[3] == "00" {
			return true
		}
	}
	return false
}

// firstBlocked is the first of the ports that the firewall lets nobody reach; nil where it
// isn't active.
func (g firewall) firstBlocked(c *nftables.Conn, ports []network.Forward) *network.Forward {
	chains, err := c.ListChainsOfTableFamily(g.family)
	if err != nil {
		return nil
	}
	var rules []*nftables.Rule
	active := false
	for _, chain := range chains {
		if chain.Table.Name == g.table && strings.HasPrefix(chain.Name, g.asks) {
			active = true
			some, err := c.GetRules(chain.Table, chain)
			if err != nil {
				return nil
			}
			rules = append(rules, some...)
		}
	}
	for i := range ports {
		if f := &ports[i]; active && !slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return names(r, f.Port) && !ofOtherProtocol(r, f.Protocol) }) {
			return f
		}
	}
	return nil
}

// ofOtherProtocol says whether a rule is for TCP alone where UDP is asked for, or the reverse.
func ofOtherProtocol(r *nftables.Rule, protocol string) bool {
	other := map[string]byte{"tcp": unix.IPPROTO_UDP, "udp": unix.IPPROTO_TCP}[protocol]
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		is, ok := e.(*expr.Cmp)
		return ok && is.Op == expr.CmpOpEq && len(is.Data) == 1 && is.Data[0] == other && other != 0
	})
}

// names says whether a rule is about a port, by itself or in a range.
func names(r *nftables.Rule, port uint16) bool {
	above := false
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Cmp:
			if len(e.Data) != 2 {
				continue
			}
			p := binary.BigEndian.Uint16(e.Data)
			if e.Op == expr.CmpOpEq && port == p || e.Op == expr.CmpOpLte && above && port <= p {
				return true
			}
			above = e.Op == expr.CmpOpGte && port >= p
		case *expr.Range: // what nftables 1.1 makes of a range
			if e.Op == expr.CmpOpEq && len(e.FromData) == 2 && len(e.ToData) == 2 &&
				binary.BigEndian.Uint16(e.FromData) <= port && port <= binary.BigEndian.Uint16(e.ToData) {
				return true
			}
		case *expr.Match:
			info, _ := e.Info.(*xt.Unknown)
			if e.Name == "multiport" && info != nil && amongPorts(*info, port) {
				return true
			}
		}
	}
	return false
}

// amongPorts reads struct xt_multiport_v1 of linux/netfilter/xt_multiport.h: two bytes,
// of which the second is how many ports there are, 15 ports, and for each whether it
// begins a range that ends with the next.
func amongPorts(info []byte, port uint16) bool {
	const portsAt, rowsAt, size = 2, 32, 47
	if len(info) < size {
		return false
	}
	at := func(i int) uint16 { return binary.NativeEndian.Uint16(info[portsAt+2*i:]) }
	for i := 0; i < min(int(info[1]), 15); i++ {
		first := at(i)
		if info[rowsAt+i] != 0 && i < 14 {
			i++
		}
		if first <= port && port <= at(i) {
			return true
		}
	}
	return false
}
