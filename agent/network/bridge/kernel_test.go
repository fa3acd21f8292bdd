package bridge

import (
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/network"
)

// A container's network outlives it while a TCP connection closes. It must not stay on the bridge
// once another container has its address.
func TestAddressOfEndedContainer(t *testing.T) {
	ownNetwork(t)
	machine, err := netns.Get()
	must(t, err)
	defer machine.Close()
	k, err := open()
	must(t, err)
	defer k.close()
	must(t, k.links.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: network.Bridge, Flags: net.FlagUp, TxQLen: -1}}))
	n := network.Named{Link: network.Bridge, Subnet: network.Prefix{Bits: 16}}
	for _, c := range []struct{ link, address string }{{"nr-ended", "10.86.0.5"}, {"nr-other", "10.86.0.6"}, {"nr-new", "10.86.0.5"}} {
		ns, err := netns.New()
		must(t, err)
		defer ns.Close()
		must(t, netns.Set(machine))
		inside, err := netlink.NewHandleAt(ns)
		must(t, err)
		defer inside.Close()
		address, err := network.ParseAddress(c.address)
		must(t, err)
		must(t, k.attachVeth(veth{link: c.link, inside: "eth0", mtu: 1500, ns: int(ns)}, n, network.Endpoint{Address: address, Hardware: address.Hardware()}, inside))
	}
	for link, want := range map[string]bool{"nr-ended": false, "nr-other": true, "nr-new": true} {
		if _, err := k.links.LinkByName(link); (err == nil) != want {
			t.Errorf("%s exists: %v, want %v", link, err == nil, want)
		}
	}
}
