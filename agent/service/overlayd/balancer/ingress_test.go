package balancer

import (
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// ingressVariable gives the test's machine nsrun's rules for an ingress machine.
const ingressVariable = "BALANCER_TEST_INGRESS"

const proxyUser = 61234

// dialAs connects from the machine itself, with a socket that belongs to a user.
func dialAs(t *testing.T, user int, to netip.Addr, port uint16) (net.Conn, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	must(t, unix.Setfsuid(user))
	defer unix.Setfsuid(os.Geteuid())
	conn, err := (&net.Dialer{Timeout: timeout, KeepAlive: -1}).Dial("tcp", netip.AddrPortFrom(to, port).String())
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func callAs(t *testing.T, user int, to netip.Addr) string {
	conn, err := dialAs(t, user, to, 80)
	if err != nil {
		return cause(err)
	}
	return ask(conn)
}

func TestOnlyTheProxyReachesOnlyRoutedPorts(t *testing.T) {
	if !isolated(t) {
		return
	}
	t.Setenv(ingressVariable, "yes")
	m := newMachine(t)
	run(t, "", "ip", "route", "add", "10.48.1.2/31", "dev", network.Tunnel, "src", "10.48.0.1")
	s := shop(nil, everybody)
	s.Peers[0].Ingress, s.Routed = true, []netip.AddrPort{netip.AddrPortFrom(client, 80), netip.AddrPortFrom(neighbour, 81), netip.AddrPortFrom(one, 80)}
	m.apply(s)
	expect(t, "before the user is known", callAs(t, proxyUser, client), refused)
	m.SetProxy(proxyUser)
	expect(t, "the proxy, on its machine", callAs(t, proxyUser, client), client)
	expect(t, "the proxy, through the tunnel", callAs(t, proxyUser, one), one)
	expect(t, "another port", callAs(t, proxyUser, neighbour), refused)
	expect(t, "another address", callAs(t, proxyUser, two), refused)
	expect(t, "root", callAs(t, 0, client), refused)
	expect(t, "root, through the tunnel", callAs(t, 0, one), refused)

	open, err := dialAs(t, proxyUser, one, 80)
	must(t, err)
	s.Routed = []netip.AddrPort{netip.AddrPortFrom(two, 80)}
	m.apply(s)
	expect(t, "a port that is no longer routed", callAs(t, proxyUser, one), refused)
	expect(t, "its open connection", ask(open), one)
	m.SetProxy(proxyUser + 1)
	expect(t, "the former user", callAs(t, proxyUser, two), refused)
	expect(t, "the new one", callAs(t, proxyUser+1, two), two)

	lost, err := dialAs(t, proxyUser+1, two, 80)
	must(t, err)
	expect(t, "before its instance is lost", ask(lost), two)
	m.cutOff(two)
	s.Running, s.Routed = list{client, one}, nil
	m.apply(s)
	expect(t, "the connection to a lost instance", read(lost, timeout), wasReset)
}

func TestGuestReachesOnlyRoutedPorts(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	s := shop(nil, everybody)
	s.Peers[1].Ingress, s.Peers[1].Guest, s.Routed = true, true, []netip.AddrPort{netip.AddrPortFrom(client, 80)}
	m.apply(s)
	datagram := func(to netip.Addr, wait time.Duration) string {
		conn, err := m.dial("udp", one, to, 80)
		must(t, err)
		return askWithin(conn, wait)
	}
	expect(t, "a routed port", m.call("tcp", one, client), client)
	expect(t, "the same port by UDP", datagram(client, 200*time.Millisecond), " i/o timeout")
	var err error
	m.inside(one, func() { _, err = net.DialTimeout("tcp", neighbour.String()+":80", 200*time.Millisecond) })
	if err == nil {
		t.Error("it reaches a member without a route")
	}
	expect(t, "members among themselves", m.call("tcp", client, neighbour), neighbour)
	s.Peers[1].Guest = false
	m.apply(s)
	expect(t, "once it has a member", m.call("tcp", one, neighbour), neighbour)
	expect(t, "by UDP, too", datagram(client, timeout), client)
}
