package enroll

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost/shelltest"
	"github.com/clusterd/clusterd/registry/api"
)

func TestTheRouteToTheMembersChoosesTheAddress(t *testing.T) {
	for _, c := range []struct{ name, dialed, arrived, links, source, want string }{
		{"a second link", "192.0.2.1", "192.0.2.1", "192.0.2.1/32 10.0.0.1/32", "10.0.0.1", "10.0.0.1"},
		{"the only link, behind NAT", "192.0.2.1", "10.0.0.1", "10.0.0.1/32", "10.0.0.1", "10.0.0.1"},
		{"only the default route", "192.0.2.1", "192.0.2.1", "192.0.2.1/32 10.5.0.1/32", "192.0.2.1", "192.0.2.1"},
		{"NAT within a private network", "10.0.0.1", "10.5.0.1", "10.5.0.1/24", "10.5.0.1", "10.0.0.1 (NAT to 10.5.0.1)"},
	} {
		m := wire(fresh("a"), c.dialed+":22", c.arrived+":22", c.links)
		m.toMember = netip.MustParseAddr(c.source)
		r := Request{Machines: []*Machine{m}, Listed: []api.Machine{{Address: "10.0.0.9"}}}
		if got, err := r.chooseAddress(m); err != nil || got.String() != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.name, got, err, c.want)
		}
	}
}

func TestThePlanWarnsOfAStockServer(t *testing.T) {
	for want, arrange := range map[string]func(*Machine){
		"SELinux is enforcing, which clusterd is untested with": func(m *Machine) { m.enforcesSELinux = true },
		"rpm --upgrade --nosignature":                           func(m *Machine) { m.NeedsSignature = true },
		"a restore is not finished":                             func(m *Machine) { m.restoring = wholeSite },
	} {
		s := newScene()
		arrange(s.b)
		p, err := NewPlan(s.Request)
		if err != nil || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], want) {
			t.Errorf("got %q, %v; want %s", p.Warnings, err, want)
		}
	}
}

func TestHandWrittenFirewallsAreFound(t *testing.T) {
	const dropping = "table inet filter {\n chain input {\n type filter hook input priority filter; policy drop;\n"
	for _, c := range []struct{ name, program, rules, want string }{
		{"no rules", "iptables", "-P INPUT ACCEPT", "[]"},
		{"a last rule rejects", "iptables", "-A INPUT -j REJECT --reject-with icmp-host-prohibited", "[{iptables  }]"},
		{"one sender is dropped", "iptables", "-A INPUT -s 192.0.2.9/32 -j DROP", "[]"},
		{"the ports are open", "iptables", "-P INPUT DROP\n-A INPUT -p tcp --dport 7421 -j ACCEPT", "[]"},
		{"ufw has written them", "iptables", "-P INPUT DROP\n-A INPUT -j ufw-before-input", "[]"},
		{"nftables", "nft", dropping, "[{nftables inet filter input }]"},
		{"nftables with open ports", "nft", dropping + "tcp dport 7421 accept", "[]"},
	} {
		s := shelltest.New(t)
		s.Program(c.program, "echo '"+c.rules+"'")
		if got := fmt.Sprint(inspected(t, s).filters); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAnInterruptedRestoreNeverBecomesAnEmptyCluster(t *testing.T) {
	s := newScene()
	s.a.restoring = wholeSite
	if _, err := NewPlan(s.Request); !strings.Contains(fmt.Sprint(err), "add --restore") {
		t.Errorf("got %v", err)
	}
}

func TestANewMachineNeedsTheClustersRelease(t *testing.T) {
	for release, isRefused := range map[string]bool{"0.5": false, "0.6": false, "0.7": true} {
		s := newScene()
		s.client("c")
		s.Listed[0].Member = true
		s.Listed[0].Release = release
		_, err := NewPlan(s.Request)
		if strings.Contains(fmt.Sprint(err), "0.6.1 is too old for this cluster, which needs "+release) != isRefused {
			t.Errorf("%s: got %v", release, err)
		}
	}
}
