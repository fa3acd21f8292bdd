package bridge

import (
	"strings"
	"testing"

	"github.com/google/nftables"

	"github.com/clusterd/clusterd/agent/network"
)

// What the firewalls have by default, from what nft list ruleset showed of firewalld
// 1.3.3 and ufw 0.36.2 on Debian 12, without the chains that nobody comes to.
const (
	firewalldRules = `table inet firewalld {
	chain filter_IN_public_allow {
		tcp dport 22 accept
		ip6 daddr fe80::/64 udp dport 546 accept
	}
	chain filter_IN_public {
		jump filter_IN_public_allow
		meta l4proto { icmp, ipv6-icmp } accept
		reject with icmpx admin-prohibited
	}
	chain filter_INPUT {
		type filter hook input priority filter + 10; policy accept;
		ct state { established, related } accept
		ct status dnat accept
		iifname "lo" accept
		jump filter_IN_public
		reject with icmpx admin-prohibited
	}
}
`
	ufwRules = `table ip6 filter {
	chain ufw6-user-input {
	}
	chain INPUT {
		type filter hook input priority filter; policy drop;
		counter jump ufw6-user-input
	}
}
`
)

// TestCallersKeptOut: a firewall that is active has to be told of a port that IPv6 callers
// are to reach, and the warning ends once it was.
func TestCallersKeptOut(t *testing.T) {
	ports := []network.Forward{{Port: 8080, Protocol: "tcp", Inside: 80, IPv6: network.AllIPv6}}
	for _, row := range []struct{ name, rules, told, want string }{
		{"no firewall", "", "", ""},
		{"firewalld", firewalldRules, "add rule inet firewalld filter_IN_public_allow tcp dport 8080 accept", "firewall-cmd --permanent --add-port=8080/tcp && firewall-cmd --reload"},
		{"firewalld with a row of ports", firewalldRules, "add rule inet firewalld filter_IN_public_allow tcp dport 8000-8100 accept", "firewall-cmd"},
		{"ufw", ufwRules, "add rule ip6 filter ufw6-user-input tcp dport 8080 accept", "ufw allow 8080/tcp"},
	} {
		t.Run(row.name, func(t *testing.T) {
			ownNetwork(t)
			nft(t, row.rules, "-f", "-")
			c, err := nftables.New()
			must(t, err)
			if got := firewallWarning(c, ports); (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
				t.Errorf("the warning is %q, want %q", got, row.want)
			}
			nft(t, row.told, "-f", "-")
			if got := firewallWarning(c, ports); got != "" {
				t.Errorf("it was told, and the warning is %q", got)
			}
		})
	}
}

// TestPortsOfMultiport reads what iptables has for ufw allow 9000:9010,8080/tcp.
func TestPortsOfMultiport(t *testing.T) {
	info := make([]byte, 48)
	copy(info, "\x01\x03\x28\x23\x32\x23\x90\x1f") // 9000, 9010, 8080 as this processor writes them
	info[32] = 1
	for port, want := range map[uint16]bool{9000: true, 9005: true, 9010: true, 9011: false, 8080: true, 8081: false, 0: false} {
		if got := amongPorts(info, port); got != want {
			t.Errorf("%d: %v", port, got)
		}
	}
}

func TestReachable(t *testing.T) {
	const lo, link = "00000000000000000000000000000001 01 80 10 80       lo\n", "fe8000000000000000774cfffe000002 02 40 20 80     eth0\n"
	if reachable(lo + link) {
		t.Error("nobody else has such an address")
	}
	if !reachable(lo + link + "fd770000000000000000000000000012 02 40 00 80     eth0\n") {
		t.Error("others reach fd77::12")
	}
}
