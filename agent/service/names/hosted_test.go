package names

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowKernel returns a Hosted whose listings take a second, and that has one subnet of containers.
func slowKernel(t *testing.T) (h *Hosted, move func(subnet string)) {
	var current atomic.Pointer[net.IPNet]
	move = func(subnet string) {
		_, parsed, err := net.ParseCIDR(subnet)
		must(t, err)
		current.Store(parsed)
	}
	move("10.86.0.0/24")
	t.Cleanup(func() { time.Sleep(time.Second) }) // until the last listing has ended
	return &Hosted{list: func() []net.IPNet {
		time.Sleep(time.Second)
		return []net.IPNet{*current.Load()}
	}}, move
}

// While the reader of the socket waits, a flood fills the socket, and the questions of others are lost.
func TestBusyContainersWaitForNoListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosted, _ := slowKernel(t)
		callers, flooder := NewCallers(hosted.Contains), netip.MustParseAddr("10.86.0.2")
		callers.admit(flooder)
		for second := range byte(120) {
			began, newcomer := time.Now(), netip.AddrFrom4([4]byte{10, 86, 0, 3 + second})
			if admitted := callers.admit(flooder) && callers.admit(newcomer); !admitted || time.Since(began) > 0 {
				t.Fatalf("second %d: admitted %v after %v", second, admitted, time.Since(began))
			}
			time.Sleep(time.Second)
		}
	})
}

func TestHostedFollowsTheBridges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosted, move := slowKernel(t)
		expect := func(when, address string, want bool) {
			t.Helper()
			if got := hosted.Contains(netip.MustParseAddr(address)); got != want {
				t.Errorf("%s: %s is hosted: %v", when, address, got)
			}
		}
		expect("at first", "10.86.0.2", true)
		expect("a stranger", "192.0.2.1", false)
		move("10.86.1.0/24")
		expect("a new bridge", "10.86.1.2", true)
		expect("the former one", "10.86.0.2", false)
		time.Sleep(2 * time.Second)
		move("10.86.2.0/24")
		time.Sleep(listingLasts + time.Second)
		expect("a bridge that went during a long silence", "10.86.1.2", false)
	})
}
