package machine

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// A machine that loses its address takes the next one on the same network, or where its
// configuration says. What it is known by stays as long as it can.
func TestTheNextAddressIsWhereTheLastOneWas(t *testing.T) {
	has := []located{
		{on: "lo", prefix: netip.MustParsePrefix("127.0.0.1/8"), apart: true},
		{on: "eth0", prefix: netip.MustParsePrefix("192.168.1.7/24")},
		{on: "eth1", prefix: netip.MustParsePrefix("fd00::7/64")},
		{on: "eth1", prefix: netip.MustParsePrefix("10.0.0.7/16")},
		{on: "eth1", prefix: netip.MustParsePrefix("10.0.0.8/16")},
	}
	for _, test := range []struct{ name, asked, was, network, want string }{
		{"it is still there", "", "10.0.0.8", "10.0.0.0/16", "10.0.0.8"},
		{"another one on its network", "", "10.0.3.3", "10.0.0.0/16", "10.0.0.7"},
		{"the network is gone", "", "10.9.0.1", "10.9.0.0/16", ""},
		{"an interface, IPv4 first", "eth1", "", "", "10.0.0.7"},
		{"an interface that has the last one", "eth1", "fd00::7", "fd00::/64", "fd00::7"},
		{"a network", "192.168.0.0/16", "10.0.0.7", "10.0.0.0/16", "192.168.1.7"},
		{"an IPv6 network", "fd00::/8", "", "", "fd00::7"},
		{"an interface without any", "eth9", "10.0.0.7", "10.0.0.0/16", ""},
		{"an address is taken as it is", "10.0.0.99", "10.0.0.7", "10.0.0.0/16", "10.0.0.99"},
	} {
		if got := choose(has, Choice{Asked: test.asked, Was: test.was, Network: test.network}); got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

// A machine whose cable is out may have a bridge for its containers left: that does not lead to it.
func TestWithoutItsNetworkItWaits(t *testing.T) {
	bridge := []located{{on: "nsrun0", prefix: netip.MustParsePrefix("10.87.0.1/16")}}
	root := t.TempDir()
	if a, _, err := chooseFrom(bridge, root, Choice{Was: "10.0.0.7", Network: "10.0.0.0/16"}); !golden.Matches(t, err, "has-lost 10.0.0.7") {
		t.Errorf("it goes to %q, %v", a, err)
	}
	if a, _, err := chooseFrom(bridge, root, Choice{}); a != "10.87.0.1" {
		t.Errorf("a new machine's only address: %q, %v", a, err)
	}
	must(t, os.MkdirAll(filepath.Join(root, "proc/net"), 0o755))
	route := "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\nwlan0 00000000 0100000A 0003 0 0 100 00000000 0 0 0\n"
	must(t, os.WriteFile(filepath.Join(root, "proc/net/route"), []byte(route), 0o644))
	two := append(bridge, located{on: "wlan0", prefix: netip.MustParsePrefix("192.168.1.7/24")})
	if a, network, err := chooseFrom(two, root, Choice{Was: "10.0.0.7", Network: "10.0.0.0/16"}); a != "192.168.1.7" || network != "192.168.1.0/24" {
		t.Errorf("by its default route: %q in %q, %v", a, network, err)
	}
}

// An interface has many IPv6 addresses, and not all of them are fit to identify the machine.
func TestAnIPv6AddressThatLasts(t *testing.T) {
	var has []located
	for _, a := range []string{"fd00::1/64", "fd00::2/64"} {
		has = append(has, located{on: "eth0", prefix: netip.MustParsePrefix(a)})
	}
	for _, test := range []struct{ name, flags, was, want string }{
		{"the first", "80", "", "fd00::1"},
		{"not one for privacy", "01", "", "fd00::2"},
		{"not one that is being given up", "20", "", "fd00::2"},
		{"unless the machine is known by it", "20", "fd00::1", "fd00::1"},
		{"not one that another host has", "c8", "fd00::1", "fd00::2"},
		{"one that is being checked is waited for", "c0", "", "the kernel still checks"},
	} {
		states := "fd000000000000000000000000000001 02 40 00 " + test.flags + " eth0\nfd000000000000000000000000000002 02 40 00 80 eth0\n"
		got, _, err := chooseFrom(withStates(has, states), t.TempDir(), Choice{Asked: "eth0", Was: test.was})
		if got != test.want && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

func TestABridgeForContainersIsNotTheMachinesAddress(t *testing.T) {
	overlay := []located{{on: "clusterd-wg", prefix: netip.MustParsePrefix("10.48.1.1/32")}, {on: "nso-0a300100", prefix: netip.MustParsePrefix("10.48.1.1/24")}}
	if got, _, err := chooseFrom(overlay, t.TempDir(), Choice{Asked: "10.0.0.0/8"}); err == nil {
		t.Errorf("with only the addresses of an overlay network: %q", got)
	}
	has := append(overlay, located{on: "nsrun0", prefix: netip.MustParsePrefix("10.88.0.1/16")},
		located{on: "nsr89ce3cdda993", prefix: netip.MustParsePrefix("10.87.0.1/24")}, located{on: "eth0", prefix: netip.MustParsePrefix("10.0.0.5/24")})
	if got, _, err := chooseFrom(has, t.TempDir(), Choice{}); got != "10.0.0.5" || err != nil {
		t.Errorf("without a default route: %q, %v", got, err)
	}
}
