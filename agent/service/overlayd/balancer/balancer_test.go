package balancer

import (
	"encoding/binary"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
)

var everybody = list{client, neighbour, one, two}

func TestCallsGoRoundReadyInstances(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(list{neighbour, one, two}, everybody))
	m.awaitIntact()
	for _, protocol := range []string{"tcp", "udp"} {
		answers := map[string]int{}
		for range 12 {
			answers[m.call(protocol, client, web)]++
		}
		if answers[neighbour.String()] != 4 || answers[one.String()] != 4 || answers[two.String()] != 4 {
			t.Errorf("%s: answers %v, want 4 of each instance", protocol, answers)
		}
	}
	m.apply(shop(list{neighbour}, everybody))
	stranger, err := m.dial("udp", one, web, 80)
	must(t, err)
	if askWithin(stranger, 100*time.Millisecond) == neighbour.String() {
		t.Error("a call from the tunnel was translated")
	}

	m.apply(shop(list{two}, everybody))
	if m.InService(one) || !m.InService(two) {
		t.Errorf("in service: one %v, two %v", m.InService(one), m.InService(two))
	}
	m.apply()
	expect(t, "tables without networks", run(t, "", "nft", "list", "tables"), "table ip nsrun\n")
}

// awaitIntact waits until Run watches, and has loaded the table for the last time.
func (m *machine) awaitIntact() {
	eventually(m.t, "the table is watched", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.events != nil && m.intact
	})
}

func TestCallsWithoutAnInstanceAreRefused(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(nil, everybody))
	for _, filtered := range []string{"0", "1"} {
		if _, err := os.Stat("/proc/sys/net/bridge"); err == nil {
			sysctl(t, "bridge/bridge-nf-call-iptables", filtered)
		}
		for range 100 { // the kernel's limits are bursts of 6 and of 50
			for _, to := range (list{web, unused}) {
				expect(t, "tcp", m.call("tcp", client, to), refused)
				expect(t, "udp", m.call("udp", client, to), refused)
			}
		}
	}
}

func TestWithdrawnInstanceKeepsConnectionsAndLosesDatagrams(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(nil, everybody))
	udp, err := m.dial("udp", client, web, 80)
	must(t, err)
	expect(t, "without an instance", ask(udp), refused)
	m.apply(shop(list{one}, everybody))
	expect(t, "with the first instance", ask(udp), one)
	tcp := m.connect("tcp", client, web)

	m.apply(shop(list{two}, everybody))
	expect(t, "a new connection", m.call("tcp", client, web), two)
	eventually(t, "the datagrams move", func() bool { return askWithin(udp, time.Second) == two.String() })
	expect(t, "the old connection", ask(tcp), one)
	m.apply(shop(nil, everybody))
	eventually(t, "the datagrams are refused", func() bool { return askWithin(udp, time.Second) == refused })
}

func TestSegmentOutsideTheWindowEndsNoConnection(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	run(t, "", "nft", "flush chain ip nsrun overlay-output") // which lets the machine reach published ports
	for _, instance := range (list{one, neighbour}) {
		m.apply(shop(list{instance}, everybody))
		caller, callee := m.accept(client, web, instance)
		m.sendStray(instance, callee)
		expect(t, "a later call", m.call("tcp", client, web), instance) // a reset would come before it
		_, err := io.WriteString(callee, "still there")
		must(t, err)
		expect(t, "the connection", read(caller, timeout), "still there")
	}
}

// sendStray sends a segment with the right acknowledgement, but far beyond the window.
func (m *machine) sendStray(from netip.Addr, conn net.Conn) {
	const receiveQueue, sendQueue = 1, 2
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must(m.t, err)
	next := map[int]int{}
	must(m.t, raw.Control(func(fd uintptr) {
		must(m.t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
		for _, queue := range []int{receiveQueue, sendQueue} {
			must(m.t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR_QUEUE, queue))
			next[queue], err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUEUE_SEQ)
			must(m.t, err)
		}
		must(m.t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_OFF_NO_WP))
	}))
	to := netip.MustParseAddrPort(conn.RemoteAddr().String())
	stray := segment(netip.MustParseAddrPort(conn.LocalAddr().String()), to, uint32(next[sendQueue])+1<<30)
	tcp, ack := stray[20:], uint32(next[receiveQueue])
	binary.BigEndian.PutUint32(tcp[8:], ack)
	sum := uint32(^binary.BigEndian.Uint16(tcp[16:])) + ack>>16 + ack&0xffff
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(tcp[16:], ^uint16(sum+sum>>16))
	m.inside(from, func() {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
		must(m.t, err)
		defer unix.Close(fd)
		must(m.t, unix.Sendto(fd, stray, 0, &unix.SockaddrInet4{Addr: to.Addr().As4()}))
	})
}

// cutOff silences an address of the other machine, like a power cut.
func (m *machine) cutOff(a netip.Addr) {
	m.inside(a, func() {
		run(m.t, "table ip cut { chain out { type filter hook output priority 0; ip saddr "+a.String()+" drop; }; }", "nft", "-f", "-")
	})
}

func TestIdleConnectionsOfLostInstanceAreReset(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(list{one}, list{client, one})) // two and neighbour have just started
	var idle []net.Conn
	for range 1200 { // more than the challenge ACKs of a second
		idle = append(idle, m.connect("tcp", client, web))
	}
	halfClosed, _ := m.accept(client, web, one)
	must(t, halfClosed.(*net.TCPConn).CloseWrite())
	_, called := m.accept(one, client, client)
	idle = append(idle, halfClosed, called, m.connect("tcp", client, one))
	young := []net.Conn{m.connect("tcp", two, client), m.connect("tcp", client, two), m.connect("tcp", neighbour, two)}

	m.stop()
	m.cutOff(one)
	m.start()
	m.apply(shop(nil, list{client}))
	for _, conn := range idle {
		expect(t, conn.LocalAddr().String()+" to "+conn.RemoteAddr().String(), read(conn, timeout), wasReset)
	}
	for _, conn := range young {
		expect(t, "a container that isn't reported yet", ask(conn), conn.RemoteAddr().(*net.TCPAddr).IP.String())
	}
	eventually(t, "the address is forgotten", func() bool { return !readKnown()[one] })
}

func TestBothEndsOnOneBridgeAreReset(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	sysctl(t, "netfilter/nf_conntrack_tcp_loose", "0")
	m.apply(shop(list{neighbour}, everybody))
	_, callee := m.accept(client, web, neighbour)
	run(t, "", "ip", "link", "set", "cable0", "down")
	m.apply(shop(list{neighbour}, list{neighbour}))
	expect(t, "the instance of a lost caller", read(callee, timeout), wasReset)
}

func TestConnectionsOutlastTheMachinesTimeouts(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	for _, state := range []string{"established", "close_wait"} {
		sysctl(t, "netfilter/nf_conntrack_tcp_timeout_"+state, "1")
	}
	m.apply(shop(list{one}, everybody))
	idle, idleCallee := m.accept(client, web, one)
	half, halfCallee := m.accept(client, web, one)
	must(t, half.(*net.TCPConn).CloseWrite())
	expect(t, "the half-closed end", read(halfCallee, timeout), "EOF")
	m.stop()
	m.start()
	m.apply(shop(list{one}, everybody))
	for range 2 { // the second time after segments that the new table has seen
		expect(t, "the idle time", read(idle, 1300*time.Millisecond), " i/o timeout")
		for caller, callee := range map[net.Conn]net.Conn{idle: idleCallee, half: halfCallee} {
			io.WriteString(callee, "answer")
			expect(t, "after the machine's timeout", read(caller, timeout), "answer")
		}
	}
}

func TestTableIsRepaired(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(shop(list{one}, everybody))
	m.awaitIntact()
	want, tcp := ruleset(t), m.connect("tcp", client, web)
	for _, damage := range []string{"flush ruleset", "flush table ip " + Table, "flush map ip " + Table + " nso-0a300000", "delete table ip " + timeoutTable,
		"add table ip " + Table + " { flags dormant; }", "flush ruleset\n" + run(t, "", "nft", "list", "ruleset")} {
		run(t, damage, "nft", "-f", "-")
		m.otherRules()
		eventually(t, "the table is back after "+damage, func() bool { return ruleset(t) == want })
		expect(t, "an open connection", ask(tcp), one)
	}

	m.stop()
	run(t, "", "nft", "flush", "ruleset")
	m.otherRules()
	udp, err := m.dial("udp", client, web, 80)
	must(t, err)
	expect(t, "without the table", askWithin(udp, 10*time.Millisecond), " i/o timeout")
	m.start()
	m.apply(shop(list{one}, everybody))
	eventually(t, "a flow from before is translated", func() bool { return askWithin(udp, 100*time.Millisecond) == one.String() })
}

// ruleset is our tables in a form that doesn't depend on the order in which their parts were added.
func ruleset(t *testing.T) string {
	var parts []string
	for _, table := range []string{Table, timeoutTable} {
		text, _ := exec.Command("nft", "list", "table", "ip", table).Output()
		parts = append(parts, regexp.MustCompile(`(?s)\n\t\w.*?\n\t}|flags dormant`).FindAllString(string(text), -1)...)
	}
	slices.Sort(parts)
	return strings.Join(parts, "")
}

func TestSegmentSizeIsClamped(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	for _, link := range []string{network.Tunnel, "nso-0a300000"} { // the containers still have 1500
		run(t, "", "ip", "link", "set", link, "mtu", "1300")
	}
	m.apply(shop(list{one}, everybody))
	caller, callee := m.accept(client, web, one)
	for _, conn := range []net.Conn{caller, callee} {
		raw, err := conn.(*net.TCPConn).SyscallConn()
		must(t, err)
		must(t, raw.Control(func(fd uintptr) {
			const want = 1300 - 40 - 12 // less the headers, and timestamps
			if size, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG); size != want {
				t.Errorf("%s sends segments of %d bytes, want %d (%v)", conn.LocalAddr(), size, want, err)
			}
		}))
	}
}

func TestChangesEndAtTheSameTableAsALoad(t *testing.T) {
	if !isolated(t) {
		return
	}
	b, random := New(slog.New(slog.DiscardHandler)), rand.New(rand.NewPCG(1, 2))
	for round := range 8 {
		var states []overlay.State
		for range 4 {
			states = nil
			for n := range byte(3) {
				s := shop(nil, nil)
				s.Own.MachineSubnet = netip.PrefixFrom(netip.AddrFrom4([4]byte{10, n, byte(random.IntN(2)), 0}), 24)
				for name := range byte(random.IntN(5)) {
					s.Services = append(s.Services, views.Service{Address: netip.AddrFrom4([4]byte{10, n, 7, name}), Ready: everybody[random.IntN(5):]})
				}
				s.Peers[1].Guest = random.IntN(2) == 0
				for _, a := range everybody[random.IntN(5):] {
					s.Routed = append(s.Routed, netip.AddrPortFrom(a, 80))
				}
				if random.IntN(4) > 0 {
					states = append(states, s)
				}
			}
			b.wanted, b.known = describe(states), addresses{}
			b.wanted.ingress.user = random.Uint32N(3)
			must(t, b.reconcile()) // Apply would hide an error by loading the table
		}
		changed := ruleset(t)
		b.intact = false
		must(t, b.Apply(states))
		if loaded := ruleset(t); changed != loaded {
			t.Fatalf("round %d: after changes%s\nafter a load%s", round, changed, loaded)
		}
	}
}

func TestManyNames(t *testing.T) {
	if !isolated(t) {
		return
	}
	m, s := newMachine(t), shop(list{one}, everybody)
	s.Pools = append(s.Pools, netip.MustParsePrefix("10.49.0.0/19"))
	for a := s.Pools[1].Addr(); len(s.Services) < 5000; a = a.Next() {
		s.Services = append(s.Services, views.Service{Address: a, Ready: list{one, two}})
	}
	last := &s.Services[len(s.Services)-1]
	timed := func(what string, do func()) {
		began := time.Now()
		do()
		t.Logf("%s: %v", what, time.Since(began))
	}
	timed("load", func() { m.apply(s) })
	m.awaitIntact()
	handles := func() string {
		return run(t, "", "nft", "--handle", "list", "chain", "ip", Table, "nso-0a300000-10.48.7.1")
	}
	before := handles()
	for _, instance := range (list{two, neighbour, one}) {
		last.Ready = list{instance}
		timed("one change", func() { m.apply(s) })
		expect(t, "the changed name", m.call("tcp", client, last.Address), instance)
	}
	expect(t, "the rules of another name", handles(), before)
	run(t, "", "nft", "flush", "ruleset")
	timed("repair", func() { eventually(t, "the table is back", func() bool { return readKnown()[one] }) })
	m.otherRules()
	expect(t, "after the repair", m.call("tcp", client, last.Address), one)
}

// leased is a network whose machines have had their leases since these revisions.
func leased(s overlay.State, own, other registry.Revision) overlay.State {
	s.Peers[0].AliveSince, s.Peers[1].AliveSince = own, other
	return s
}

// vanish ends a connection without a word to the other end.
func (m *machine) vanish(conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must(m.t, err)
	must(m.t, raw.Control(func(fd uintptr) {
		must(m.t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
	}))
	must(m.t, conn.Close())
}

func TestAReturnEndsOnlyHalfOpenConnections(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	m.apply(leased(shop(list{one}, everybody), 1, 1))
	m.awaitIntact()
	for _, leases := range [][2]registry.Revision{{2, 1}, {2, 3}} { // this machine returns, and then the other
		intact := m.connect("tcp", client, web)
		byName, first := m.accept(client, web, one)
		direct, second := m.accept(client, two, two)
		third, called := m.accept(one, client, client)
		for _, far := range []net.Conn{first, second, third} {
			m.vanish(far)
		}
		m.apply(leased(shop(list{one}, everybody), leases[0], leases[1]))
		for _, conn := range []net.Conn{byName, direct, called} {
			expect(t, "the connection with "+conn.RemoteAddr().String(), read(conn, timeout), wasReset)
		}
		expect(t, "a connection that both ends have", ask(intact), one)
	}
}

func TestDataOfAnEndedInstanceArrives(t *testing.T) {
	if !isolated(t) {
		return
	}
	m := newMachine(t)
	for _, instance := range (list{one, neighbour}) {
		m.apply(leased(shop(list{instance}, everybody), 1, 1))
		udp := m.connect("udp", client, web)
		caller, callee := m.accept(client, web, instance)
		must(t, callee.SetWriteDeadline(time.Now().Add(time.Second)))
		written, _ := callee.Write(make([]byte, 64<<20)) // until all buffers are full
		must(t, callee.Close())
		m.apply(leased(shop(nil, list{client}), 1, 1))
		eventually(t, "the flows are swept", func() bool { return askWithin(udp, time.Second) == refused })
		must(t, caller.SetReadDeadline(time.Now().Add(timeout)))
		if got, err := io.Copy(io.Discard, caller); err != nil || got != int64(written) {
			t.Errorf("from %s: got %d of %d bytes: %v", instance, got, written, err)
		}
	}
}
