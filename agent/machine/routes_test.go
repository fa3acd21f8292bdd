package machine

import (
	"net"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

func TestWhichRoutesAreReported(t *testing.T) {
	const (
		none = iota
		eth
		tunnel
		bridge
		deleted
	)
	route := func(to string, link, kind int) netlink.Route {
		_, dst, _ := net.ParseCIDR(to)
		return netlink.Route{Dst: dst, LinkIndex: link, Type: kind}
	}
	got := destinations([]netlink.Route{
		{LinkIndex: eth},
		route("0.0.0.0/1", eth, unix.RTN_UNICAST),
		route("192.0.2.0/24", eth, unix.RTN_UNICAST),
		route("10.48.0.5/32", eth, unix.RTN_LOCAL),
		route("10.48.0.0/16", eth, unix.RTN_UNICAST),
		route("10.48.0.0/12", none, unix.RTN_UNREACHABLE),
		route("172.16.0.0/12", none, unix.RTN_BLACKHOLE),
		route("10.49.1.0/24", tunnel, unix.RTN_UNICAST),
		route("10.49.2.0/24", deleted, unix.RTN_UNICAST),
		route("10.86.0.0/16", bridge, unix.RTN_UNICAST),
		route("10.50.0.0/24", bridge, unix.RTN_UNICAST),
	}, map[int]string{eth: "eth0", tunnel: network.Tunnel, bridge: network.Bridge})
	if want := "172.16.0.0/12 10.48.0.0/16 10.50.0.0/24"; strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
