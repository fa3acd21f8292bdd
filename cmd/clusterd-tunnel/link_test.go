package main

import (
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestLinkOutlastsLostEvents(t *testing.T) {
	needs.Root(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runtime.LockOSThread() // the thread ends with the test
	must(unix.Unshare(unix.CLONE_NEWNET))
	device, err := openLink("tunnel")
	must(err)
	defer device.Close()
	if device.BatchSize() == 1 {
		t.Error("the device has no offloads")
	}
	link, err := netlink.LinkByName("tunnel")
	must(err)
	must(netlink.LinkSetUp(link))
	const changes = 1000 // the socket holds about a hundred
	for i := range changes {
		must(netlink.LinkSetMTU(link, 1400+i%2))
	}
	for i := range changes {
		must(netlink.LinkSetMTU(link, 1400+i%2))
		select {
		case e, open := <-device.Events():
			if !open || e&^tun.EventMTUUpdate != 0 {
				t.Fatalf("event %d is %d; the channel is open: %v", i, e, open)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("no event after change %d", i)
		}
	}
}
