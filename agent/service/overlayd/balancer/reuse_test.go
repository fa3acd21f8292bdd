package balancer

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network/conntrack"
)

// acceptFrom is accept for a call from a port of the client to web, as soon as that port is free.
func (m *machine) acceptFrom(port int, at netip.Addr) (caller, callee net.Conn) {
	m.t.Helper()
	var listener net.Listener
	var err error
	m.inside(at, func() { listener, err = net.Listen("tcp", netip.AddrPortFrom(at, 81).String()) })
	must(m.t, err)
	defer listener.Close()
	d := net.Dialer{Timeout: timeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{Port: port}}
	eventually(m.t, "the port is free", func() bool {
		m.inside(client, func() { caller, err = d.Dial("tcp", netip.AddrPortFrom(web, 81).String()) })
		return err == nil
	})
	callee, err = listener.Accept()
	must(m.t, err)
	m.t.Cleanup(func() { caller.Close(); callee.Close() })
	return caller, callee
}

// A caller uses the port of an ended connection again, between the listing of the flows and their deletion.
func TestForgettingAFlowSparesTheNextFromItsPort(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.stop() // the test does the sweeper's work
	closed := func(caller, callee net.Conn) {
		must(t, callee.Close())
		expect(t, "the end of the answer", read(caller, timeout), "EOF")
		must(t, caller.Close())
	}
	aborted := func(caller, _ net.Conn) {
		must(t, caller.(*net.TCPConn).SetLinger(0))
		must(t, caller.Close())
	}
	port := 4000
	for _, test := range []struct {
		name string
		end  func(caller, callee net.Conn)
		next netip.Addr
	}{
		{"closed, and the next goes to another instance", closed, two},
		{"closed, and the instance is back at its address", closed, one},
		{"aborted, and the next goes to another instance", aborted, two},
	} {
		for range 5 { // the kernel mostly gives the next entry the same memory
			port++
			m.apply(shop(list{one}, everybody))
			test.end(m.acceptFrom(port, one))
			m.apply(shop(list{test.next}, everybody))
			m.connect("udp", client, web) // so that the filter is called; the answer also follows the last segments
			var caller, callee net.Conn
			must(t, conntrack.Forget(func(e *netlink.ConntrackFlow) bool {
				if caller == nil {
					caller, callee = m.acceptFrom(port, test.next)
				}
				return int(e.Forward.SrcPort) == port
			}))
			_, err := io.WriteString(callee, "answer")
			must(t, err)
			expect(t, test.name, read(caller, timeout), "answer")
		}
	}
}

func TestFlowsOfAllProtocolsAndZonesAreForgotten(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(list{one}, everybody))
	run(t, "table ip zones { chain in { type filter hook prerouting priority -300; meta l4proto udp ct zone set 7; }; }", "nft", "-f", "-")
	for _, to := range (list{web, two}) {
		m.connect("tcp", client, to)
		m.connect("udp", client, to)
		m.inside(client, func() {
			ping, err := net.Dial("ip4:icmp", to.String())
			must(t, err)
			defer ping.Close()
			_, err = ping.Write([]byte{8, 0, 0xf7, 0xff, 0, 0, 0, 0}) // an echo request
			must(t, err)
		})
	}
	leadTo := func(a netip.Addr) int {
		flows, _, err := listFlows()
		must(t, err)
		return len(slices.DeleteFunc(flows, func(f flow) bool { return f.callee.from.Addr() != a }))
	}
	eventually(t, "all flows are tracked", func() bool { return leadTo(one) == 3 && leadTo(two) == 3 })
	must(t, conntrack.Forget(func(e *netlink.ConntrackFlow) bool { return flowOf(e).callee.from.Addr() == one }))
	if leadTo(one) != 0 || leadTo(two) != 3 {
		t.Errorf("%d chosen flows and %d others are left, want 0 and 3", leadTo(one), leadTo(two))
	}
}
