package bridge

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
)

func TestPort53BesideLocalResolvers(t *testing.T) {
	ownNetwork(t)
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(lo))
	for _, protocol := range []string{"tcp", "udp"} {
		for _, test := range []struct {
			listeners string
			publish   network.Forward
			free      bool
		}{
			{"127.0.86.53:53 127.0.86.54:53", network.Forward{Port: 53}, true},
			{"127.0.86.53:53 127.0.0.53:53 127.0.0.54:53", network.Forward{Port: 53}, true},
			{"127.0.86.53:53 127.0.0.1:53", network.Forward{Port: 53}, false},
			{":53", network.Forward{Port: 53}, false},
			{"127.0.86.53:53", network.Forward{Port: 53, Address: network.NamesNear}, false},
			{"127.0.0.53:80", network.Forward{Port: 80}, false},
		} {
			var open []io.Closer
			for address := range strings.FieldsSeq(test.listeners) {
				var l io.Closer
				if protocol == "tcp" {
					l, err = net.Listen(protocol, address)
				} else {
					l, err = net.ListenPacket(protocol, address)
				}
				must(t, err)
				open = append(open, l)
			}
			test.publish.Protocol = protocol
			if err := checkPortFree(test.publish); (err == nil) != test.free {
				t.Errorf("%+v: got %v", test, err)
			}
			for _, l := range open {
				l.Close()
			}
		}
	}
}
