package bridge

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/network"
)

// A container's network outlives it while a TCP connection closes. It must not stay on the bridge
// once another container has its address.
func TestAddressOfEndedContainer(t *testing.T) {
	k, attach := emptyBridge(t)
	for _, c := range []struct{ link, address string }{{"nr-ended", "10.86.0.5"}, {"nr-other", "10.86.0.6"}, {"nr-new", "10.86.0.5"}} {
		ns := attach(c.link, c.address)
		defer ns.Close()
	}
	for link, want := range map[string]bool{"nr-ended": false, "nr-other": true, "nr-new": true} {
		if _, err := k.links.LinkByName(link); (err == nil) != want {
			t.Errorf("%s exists: %v, want %v", link, err == nil, want)
		}
	}
}

// The kernel removes the link of a container's last run at a time of its own, which may be
// during the next start.
func TestRestartWhileTheOldLinkVanishes(t *testing.T) {
	_, attach := emptyBridge(t)
	other, err := netlink.NewHandle()
	must(t, err)
	defer other.Close()
	for i := range 60 {
		old, _ := other.LinkByName("nr-restarted") // nil at first
		var removal sync.WaitGroup
		removal.Go(func() {
			for begun := time.Now(); time.Since(begun) < time.Duration(i)*25*time.Microsecond; { // timers are too coarse
			}
			if old != nil {
				_ = other.LinkDel(old) // the start may have been first
			}
		})
		ns := attach("nr-restarted", "10.86.0.5")
		defer ns.Close()
		removal.Wait()
	}
}

// emptyBridge makes a bridge in a network of the test's own. attach connects a new network to it.
func emptyBridge(t *testing.T) (k *kernel, attach func(link, address string) netns.NsHandle) {
	ownNetwork(t)
	machine, err := netns.Get()
	must(t, err)
	t.Cleanup(func() { machine.Close() })
	k, err = open()
	must(t, err)
	t.Cleanup(k.close)
	must(t, k.links.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: network.Bridge, Flags: net.FlagUp, TxQLen: -1}}))
	n := network.Named{Link: network.Bridge, Subnet: network.Prefix{Bits: 16}}
	return k, func(link, address string) netns.NsHandle {
		ns, err := netns.New()
		must(t, err)
		must(t, netns.Set(machine))
		inside, err := netlink.NewHandleAt(ns)
		must(t, err)
		defer inside.Close()
		a, err := network.ParseAddress(address)
		must(t, err)
		must(t, k.attachVeth(veth{link: link, inside: "eth0", mtu: 1500, ns: int(ns)}, n, network.Endpoint{Address: a, Hardware: a.Hardware()}, inside))
		return ns
	}
}
