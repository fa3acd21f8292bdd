package bridge

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

const serviceOfPrimary = "10.48.7.1" + echoPort

// twoMembers starts two containers on one bridge without br_netfilter. The second has a service address.
func twoMembers(t *testing.T) (m, replica, primary *host) {
	m = newPair(t).m1
	_ = m.try(func() error { return set("bridge/bridge-nf-call-iptables", "0") }) // the module may be missing
	replica = m.start("replica", "", "shop.network")
	primary = m.start("primary", "8080:9000/udp", "shop.network")
	m.nft("table ip balancer { chain calls { type nat hook prerouting priority -110; ip daddr 10.48.7.1 dnat to " +
		primary.address + "; }; }")
	return m, replica, primary
}

func TestOnlyACallToItselfIsTranslated(t *testing.T) {
	_, replica, primary := twoMembers(t)
	calls := []call{
		{name: "a published port", from: replica, to: "192.0.2.1:8080", at: primary, sender: replica.address},
		{name: "its own published port", from: primary, to: "192.0.2.1:8080", at: primary, sender: "10.48.0.1"},
		{name: "a call back", from: primary, to: replica.address + echoPort, at: replica, sender: primary.address},
	}
	own, err := network.ParseAddress(primary.address)
	must(t, err)
	for bit := range 8 {
		a := (own ^ 1<<bit).String()
		replica.ip("address replace " + a + "/24 dev eth0")
		calls = append(calls, call{name: a, from: replica, bind: a, to: serviceOfPrimary, at: primary, sender: a})
	}
	checkCalls(t, calls...)
}

// The caller would reset a connection whose answer arrives from another address than it has called.
func TestNoAnswerPassesUntranslatedDuringAReload(t *testing.T) {
	m, replica, primary := twoMembers(t)
	m.nft("flush ruleset")
	checkCalls(t, call{name: "without the table", from: primary, to: replica.address + echoPort, at: replica})
}

func TestMembersGetNoRedirects(t *testing.T) {
	m, replica, primary := twoMembers(t)
	m.do(func() error { return set("ipv4/conf/all/send_redirects", "1") }) // as sysctl --system may
	replica.nft("table ip test { chain in { type filter hook input priority 0; icmp type redirect counter; }; }")
	to := replica.address + echoPort
	checkCalls(t, call{name: "a call", from: primary, to: to, at: replica, sender: primary.address})
	if counted := replica.nft("list table ip test"); !strings.Contains(counted, "packets 0 ") {
		t.Errorf("the container has got redirects:\n%s", counted)
	}
}
