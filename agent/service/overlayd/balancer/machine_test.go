package balancer

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	views "github.com/clusterd/clusterd/registry/network/overlay"
)

// The test's machine has the machine subnet 10.48.0.0/24. One namespace behind a cable that is named like
// the tunnel stands for the containers of another machine.
var (
	client, neighbour = netip.MustParseAddr("10.48.0.2"), netip.MustParseAddr("10.48.0.3")
	one, two          = netip.MustParseAddr("10.48.1.2"), netip.MustParseAddr("10.48.1.3")
	web, unused       = netip.MustParseAddr("10.48.7.1"), netip.MustParseAddr("10.48.7.9")
)

const timeout = 30 * time.Second

type list = []netip.Addr

// shop is a network with the one name web.
func shop(ready, running list) overlay.State {
	own := views.Peer{Machine: "m1", MachineSubnet: netip.MustParsePrefix("10.48.0.0/24")}
	return overlay.State{Own: own, View: views.View{
		Name: "shop.network", Blocks: []netip.Prefix{netip.MustParsePrefix("10.48.0.0/21")}, Pools: []netip.Prefix{netip.MustParsePrefix("10.48.7.0/24")},
		Peers:    []views.Peer{own, {Machine: "m2", MachineSubnet: netip.MustParsePrefix("10.48.1.0/24")}},
		Services: []views.Service{{Name: "web", Address: web, Ready: ready}}, Running: running,
	}}
}

// isolated runs the test again in a process with its own network namespace, since the balancer
// opens sockets on any thread. It is true in that process.
func isolated(t *testing.T) bool {
	needs.Root(t)
	needs.Program(t, "nft", "nftables")
	const variable = "BALANCER_TEST_ISOLATED"
	if os.Getenv(variable) != "" {
		return true
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=5m")
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), variable+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatalf("in a network namespace, which needs root: %v", err)
	}
	return false
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, stdin string, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

func sysctl(t *testing.T, name, value string) {
	t.Helper()
	must(t, os.WriteFile("/proc/sys/net/"+name, []byte(value), 0))
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(timeout); !holds(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

type machine struct {
	*Balancer
	t      *testing.T
	stop   func()
	spaces map[netip.Addr]netns.NsHandle
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, spaces: map[netip.Addr]netns.NsHandle{}}
	link := linkOf(shop(nil, nil).Own.MachineSubnet)
	sysctl(t, "ipv4/ip_forward", "1")
	_ = os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte("0"), 0) // as on a machine without that module
	run(t, fmt.Sprintf("link set lo up\nlink add %[1]s address 02:00:00:00:00:01 up type bridge\naddress add 10.48.0.1/24 dev %[1]s\n", link), "ip", "-batch", "-")
	m.plug("cable0", "10.48.0.1", client)
	m.plug("cable1", "10.48.0.1", neighbour)
	for _, a := range []netip.Addr{client, neighbour} {
		for _, half := range nsrunRules().Nets[0].NeighbourRoutes() {
			m.inside(a, func() { run(t, "", "ip", "route", "add", half.String(), "via", "10.48.0.1") })
		}
	}
	m.plug(network.Tunnel, "10.48.1.1", one, two)
	run(t, fmt.Sprintf("link set cable0 master %[1]s\nlink set cable1 master %[1]s\naddress add 10.48.1.1/24 dev %[2]s\nroute add 10.48.0.0/21 via 10.48.1.2\n",
		link, network.Tunnel), "ip", "-batch", "-")
	m.otherRules()
	m.otherPolicies()
	sysctl(t, "ipv4/conf/"+link+"/src_valid_mark", "1")
	sysctl(t, "ipv4/conf/"+link+"/rp_filter", "2")
	m.start()
	return m
}

// nsrunRules are the rules beside which the balancer's must work.
func nsrunRules() network.Ruleset {
	const base = 10<<24 | 48<<16
	shop := network.Overlay("shop.network", network.Prefix{Base: base, Bits: 24}, []network.Prefix{{Base: base, Bits: 21}}, false, 1420)
	shop.Ingress = os.Getenv(ingressVariable) != ""
	return network.Ruleset{Subnet: network.Subnets()[0], Nets: []network.Named{shop}}
}

func (m *machine) otherRules() {
	run(m.t, "table ip nsrun\ndelete table ip nsrun\n"+nsrunRules().String(), "nft", "-f", "-")
}

func (m *machine) otherPolicies() {
	script := ""
	for _, p := range nsrunRules().Policies() {
		script += fmt.Sprintf("rule add priority %d from %s to %s", p.Priority, cmp.Or(p.From, "all"), cmp.Or(p.To, "all"))
		for word, value := range map[string]string{"iif": cmp.Or(p.Link, "0"), "ipproto": fmt.Sprint(p.Protocol), "sport": fmt.Sprint(p.FromPort), "dport": fmt.Sprint(p.ToPort)} {
			if value != "0" {
				script += " " + word + " " + value
			}
		}
		switch {
		case p.Refuse:
			script += " fwmark 0/0xffffffff prohibit"
		case p.Drop:
			script += " fwmark 0/0xffffffff blackhole"
		}
		script += "\n"
	}
	run(m.t, script, "ip", "-batch", "-")
}

// start is the start of the service.
func (m *machine) start() {
	b := New(slog.New(slog.NewTextHandler(m.t.Output(), nil)))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { b.Run(ctx) })
	m.Balancer, m.stop = b, func() { cancel(); running.Wait() }
	m.t.Cleanup(m.stop)
}

func (m *machine) apply(states ...overlay.State) {
	m.t.Helper()
	must(m.t, m.Apply(states))
}

// inside calls f in the namespace with an address.
func (m *machine) inside(a netip.Addr, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := netns.Get()
	must(m.t, err)
	defer home.Close()
	defer func() { must(m.t, netns.Set(home)) }()
	if space, ok := m.spaces[a]; ok {
		must(m.t, netns.Set(space))
	} else {
		m.spaces[a], err = netns.New()
		must(m.t, err)
	}
	f()
}

// plug makes a namespace with servers at these addresses.
func (m *machine) plug(cable, gateway string, all ...netip.Addr) {
	m.inside(all[0], func() {})
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.Flags = cable, net.FlagUp
	must(m.t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(m.spaces[all[0]]), PeerTxQLen: -1}))
	script := "link set lo up\nlink set eth0 up\n"
	for _, a := range all {
		m.spaces[a], script = m.spaces[all[0]], script+fmt.Sprintf("address add %s/24 dev eth0\n", a)
	}
	m.inside(all[0], func() {
		run(m.t, script+"route add default via "+gateway+"\n", "ip", "-batch", "-")
		for _, a := range all {
			m.serve(a)
		}
	})
}

// serve answers each line and each datagram on port 80 with the server's address.
func (m *machine) serve(a netip.Addr) {
	at := netip.AddrPortFrom(a, 80).String()
	listener, err := (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", at)
	must(m.t, err)
	packets, err := net.ListenPacket("udp", at)
	must(m.t, err)
	m.t.Cleanup(func() { listener.Close(); packets.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					io.WriteString(conn, a.String())
				}
			}()
		}
	}()
	go func() {
		buffer := make([]byte, 100)
		for _, from, err := packets.ReadFrom(buffer); err == nil; _, from, err = packets.ReadFrom(buffer) {
			packets.WriteTo([]byte(a.String()), from)
		}
	}()
}

// dial sends no keepalives, so that an idle connection is silent.
func (m *machine) dial(protocol string, from, to netip.Addr, port uint16) (conn net.Conn, err error) {
	d := net.Dialer{Timeout: timeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}
	if protocol == "udp" {
		d.LocalAddr = &net.UDPAddr{IP: from.AsSlice()}
	}
	m.inside(from, func() { conn, err = d.Dial(protocol, netip.AddrPortFrom(to, port).String()) })
	if err == nil {
		m.t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

// connect returns a connection on which an answer has come.
func (m *machine) connect(protocol string, from, to netip.Addr) net.Conn {
	m.t.Helper()
	conn, err := m.dial(protocol, from, to, 80)
	must(m.t, err)
	_, err = netip.ParseAddr(ask(conn))
	must(m.t, err)
	return conn
}

// accept returns both ends of a connection to an address that leads to the instance at.
func (m *machine) accept(from, to, at netip.Addr) (caller, callee net.Conn) {
	m.t.Helper()
	var listener net.Listener
	var err error
	m.inside(at, func() {
		listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", netip.AddrPortFrom(at, 81).String())
	})
	must(m.t, err)
	defer listener.Close()
	caller, err = m.dial("tcp", from, to, 81)
	must(m.t, err)
	callee, err = listener.Accept()
	must(m.t, err)
	m.t.Cleanup(func() { callee.Close() })
	return caller, callee
}

// call returns who answers a new flow, or why nobody does.
func (m *machine) call(protocol string, from, to netip.Addr) string {
	conn, err := m.dial(protocol, from, to, 80)
	if err != nil {
		return cause(err)
	}
	if protocol == "tcp" { // a UDP socket stays open: a later one with its port would continue its flow
		defer conn.Close()
	}
	return ask(conn)
}

func ask(conn net.Conn) string { return askWithin(conn, timeout) }

func askWithin(conn net.Conn, most time.Duration) string {
	if _, err := io.WriteString(conn, "\n"); err != nil {
		return cause(err)
	}
	return read(conn, most)
}

func read(conn net.Conn, most time.Duration) string {
	conn.SetReadDeadline(time.Now().Add(most))
	buffer := make([]byte, 100)
	n, err := conn.Read(buffer)
	if err != nil {
		return cause(err)
	}
	return string(buffer[:n])
}

func cause(err error) string { return err.Error()[strings.LastIndex(err.Error(), ":")+1:] }

const refused, wasReset = " connection refused", " connection reset by peer"

func expect[T string | netip.Addr](t *testing.T, what, got string, want T) {
	t.Helper()
	if got != fmt.Sprint(want) {
		t.Fatalf("%s: got %q, want %q", what, got, fmt.Sprint(want))
	}
}
