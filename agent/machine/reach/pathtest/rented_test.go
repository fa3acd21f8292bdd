package pathtest

import (
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/network/reach"
)

var public, private = netip.MustParseAddr("203.0.113.5"), netip.MustParseAddr("192.168.0.2")

func TestTheProvidersFirewallIsToldFromTheMachines(t *testing.T) {
	needs.Root(t)
	runtime.LockOSThread()
	own, err := netns.New()
	must(t, err)
	defer own.Close()
	v, err := newVisitor()
	must(t, err)
	defer v.close()
	sh(t, `ip link set lo up; ip address add 192.168.0.2 dev lo
		nft 'table ip own { chain in { type filter hook input priority 0; th dport 7422 reject; }; }'`)
	must(t, netns.Set(v.ns))
	sh(t, `ip link set lo up; nft 'table ip provider { chain out { type nat hook output priority 0
		th dport 7423 dnat to 169.254.86.6; ip daddr 203.0.113.5 dnat to 192.168.0.2; }; }'`)
	must(t, netns.Set(own))
	var ports []firewall.Port
	for _, port := range firewall.Cluster().Ports[:3] {
		l, err := net.Listen("tcp", netip.AddrPortFrom(private, port.Number).String())
		must(t, err)
		defer l.Close()
		ports = append(ports, port, firewall.Port{Number: port.Number, Protocol: "udp"})
	}
	closed, lost, err := closedPorts(public, private, ports, v.witness(t.Context()))
	if err != nil || !slices.Equal(closed, ports[2:]) || !slices.Equal(lost, ports[4:]) {
		t.Errorf("closed are %v, and lost on the way %v: %v", closed, lost, err)
	}

	called, err := dialFrom(own).callBack(t.Context(), reach.Callback{Address: private, TCP: []uint16{7421}})
	if err != nil || len(called.Closed) != 1 {
		t.Errorf("a witness with the same private address takes its own port for the caller's: %v, %v", called, err)
	}
}

func TestResultsOfRentedServers(t *testing.T) {
	ports := []firewall.Port{{Number: 7421, Protocol: "tcp"}, {Number: 7424, Protocol: "tcp"}, {Number: 7424, Protocol: "udp"}}
	ufw := firewall.Filters{{Program: firewall.UFW}}
	db := []string{"5432/tcp"}
	forgotten, translated := Order{Address: private, SeenAs: public}, Order{Address: public, Private: private}
	for _, row := range []struct {
		name      string
		results   results
		want, not string // parts of "[faults] [warnings]"
	}{
		{"all is open", results{order: translated}, "[] []", "{"},
		{"ufw closes all", results{closed: ports}, "[{incoming it accepts no incoming connections: other machines can't reach 7421/tcp", "provider"},
		{"the provider closes all", results{closed: ports, lostOnTheWay: ports}, "your provider's; by default, a cluster uses 7421/tcp, 7422/tcp", "ufw"},
		{"only datagrams pass", results{closed: ports[:2]}, "[{incoming", "provider"},
		{"the provider closes one port", results{closed: ports[2:], lostOnTheWay: ports[2:]}, "open 7424/udp in the firewall between", "incoming"},
		{"each closes some", results{closed: ports, lostOnTheWay: ports[2:]}, "ufw allow", "provider"},
		{"a single machine", results{alone: true, closed: ports, lostOnTheWay: ports}, "[] [{cluster", "provider"},
		{"no address is announced", results{order: forgotten, closed: ports, lostOnTheWay: ports}, "AnnounceAddress=203.0.113.5", "ufw"},
		{"and gossip has given it up", results{order: Order{Address: private, SeenAs: public, Unknown: true}}, "AnnounceAddress=203.0.113.5", "ufw"},
		{"gossip is late", results{order: Order{Address: private, Unknown: true}}, "[] []", "{"},
		{"only outgoing calls are translated", results{order: forgotten}, "[] []", "{"},
		{"and ufw closes all", results{order: forgotten, closed: ports}, "ufw allow", "Announce"},
		{"a black hole", results{order: Order{LosesLarge: true}}, "[{mtu", "incoming"},
		{"published at the public address", results{order: translated, atAnnounced: db}, "or at 192.168.0.2}] []", "incoming"},
		{"published on the internet", results{order: translated, published: db}, "[] [{published published ports are open at the public address 203.0.113.5", "ufw"},
		{"published at home", results{order: Order{Address: private}, published: db}, "[] []", "{"},
	} {
		r := row.results
		r.order.Cluster, r.portFilters, r.portsTried = ports, ufw, !r.order.Unknown
		report := r.report()
		if got := fmt.Sprint(report.Faults, report.Warnings); !strings.Contains(got, row.want) || strings.Contains(got, row.not) {
			t.Errorf("%s: got %s", row.name, got)
		}
	}
}
