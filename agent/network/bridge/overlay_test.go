package bridge

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/unit/publish"
)

func slice(name, subnet string, internal bool, blocks ...string) network.Named {
	var all []network.Prefix
	for _, text := range append(blocks, subnet) {
		p, err := network.ParsePrefix(text)
		if err != nil {
			panic(err)
		}
		all = append(all, p)
	}
	return network.Overlay(name, all[len(blocks)], all[:len(blocks)], internal, 1420)
}

// host is a network namespace, kept by a thread: a machine, a container or a neighbour. It
// answers UDP at echoPort and at the probes' port, and remembers who sent what.
type host struct {
	t       *testing.T
	name    string
	thread  int
	work    chan func()
	seen    sync.Map     // the sender's address, by the datagram's text
	address string       // of a container, on its last network
	dir     *network.Dir // of a machine
}

const echoPort = ":9000"

func newHost(t *testing.T, name string) *host {
	needs.Root(t)
	needs.Program(t, "nft", "nftables")
	h := &host{t: t, name: name, work: make(chan func())}
	made := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		h.thread = unix.Gettid()
		err := unix.Unshare(unix.CLONE_NEWNET)
		if made <- err; err == nil {
			for f := range h.work {
				f()
			}
		}
	}()
	must(t, <-made)
	t.Cleanup(func() { close(h.work) })
	h.do(func() error {
		return errors.Join(h.echo(echoPort), h.echo(fmt.Sprint(":", network.ProbePort)), set("ipv4/ip_forward", "0"))
	})
	h.ip("link set lo up")
	return h
}

func (h *host) try(f func() error) error {
	done := make(chan error)
	h.work <- func() { done <- f() }
	return <-done
}

func (h *host) do(f func() error) {
	h.t.Helper()
	must(h.t, h.try(f))
}

func (h *host) run(script string, command ...string) (out string) {
	h.t.Helper()
	h.do(func() error {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Stdin = strings.NewReader(script + "\n")
		said, err := cmd.CombinedOutput()
		if out = string(said); err != nil {
			return fmt.Errorf("%s: %s: %w: %s", h.name, script, err, said)
		}
		return nil
	})
	return out
}

func (h *host) ip(lines ...string) string {
	h.t.Helper()
	return h.run(strings.Join(lines, "\n"), "ip", "-batch", "-")
}

func (h *host) nft(script string) string { h.t.Helper(); return h.run(script, "nft", "-f", "-") }

func (h *host) echo(port string) error {
	conn, err := net.ListenPacket("udp4", port)
	if err != nil {
		return err
	}
	h.t.Cleanup(func() { conn.Close() })
	go func() {
		for data := make([]byte, 200); ; {
			n, from, err := conn.ReadFrom(data)
			if err != nil {
				return
			}
			h.seen.Store(string(data[:n]), from.(*net.UDPAddr).IP.String())
			_, _ = conn.WriteTo(data[:n], from) // the caller notices
		}
	}()
	return nil
}

// call is a datagram that goes from one host to an address, and is meant for another.
type call struct {
	name   string
	from   *host
	to     string
	at     *host
	sender string // that at sees; empty: it must not arrive
	bind   string // the address to send from; empty: any
}

// checkCalls makes the calls. Those that must arrive must be answered, too.
func checkCalls(t *testing.T, calls ...call) {
	t.Helper()
	for _, c := range calls {
		var conn net.PacketConn
		c.from.do(func() (err error) { conn, err = net.ListenPacket("udp4", c.bind+":0"); return err })
		defer conn.Close()
		to, err := net.ResolveUDPAddr("udp4", c.to)
		must(t, err)
		if _, err = conn.WriteTo([]byte(c.name), to); c.sender != "" && err == nil {
			must(t, conn.SetReadDeadline(time.Now().Add(10*time.Second)))
			var from net.Addr
			_, from, err = conn.ReadFrom(make([]byte, 200))
			if err == nil && from.String() != c.to {
				err = fmt.Errorf("the answer comes from %s", from)
			}
		}
		if c.sender != "" && err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	<-time.After(50 * time.Millisecond) // for the datagrams that must not arrive
	for _, c := range calls {
		sender, _ := c.at.seen.LoadAndDelete(c.name)
		if got, _ := sender.(string); got != c.sender {
			t.Errorf("%s: %s got it from %q, want %q", c.name, c.at.name, got, c.sender)
		}
	}
}

func always(int, uint64) bool { return true }

func (m *host) define(all ...network.Named) {
	m.t.Helper()
	m.do(func() error {
		for _, n := range all {
			if err := m.dir.Overlays().Put(n); err != nil {
				return err
			}
		}
		return UpdateOverlays(m.dir, network.Config{}, "", always)
	})
}

// start is [Up] within one thread, which has the machine's namespace.
func (m *host) start(name, published string, networks ...string) *host {
	m.t.Helper()
	c := newHost(m.t, name)
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", c.thread))
	must(m.t, err)
	defer ns.Close()
	w := Request{ID: fmt.Sprintf("%06x%06x", c.thread, 0), Name: name, Unit: name + ".service", PID: c.thread}
	for _, n := range networks {
		w.Joins = append(w.Joins, Join{Network: n})
	}
	if p, err := publish.Parse(published); err == nil {
		w.Publish = []publish.Port{p}
	}
	m.do(func() error {
		l, err := lockRecords(m.dir, always)
		if err != nil {
			return err
		}
		defer l.release()
		r, s, err := l.claim(network.Config{}, w)
		if err == nil {
			c.address, err = r.All()[len(r.All())-1].Address.String(), plug(r, s, int(ns.Fd()))
		}
		if err == nil {
			_, err = l.admit(r)
		}
		return err
	})
	return c
}

// pair is two machines with the networks shop and back, which is internal. Only the first
// has a neighbour, which is its router.
type pair struct{ m1, m2, neighbour *host }

func newPair(t *testing.T) pair {
	p := pair{newHost(t, "m1"), newHost(t, "m2"), newHost(t, "neighbour")}
	p.m1.ip(fmt.Sprint("link add eth0 up type veth peer name eth0 netns ", p.neighbour.thread), "address add 192.0.2.1/24 dev eth0", "route add default via 192.0.2.2")
	p.neighbour.ip("link set eth0 up", "address add 192.0.2.2/24 dev eth0", "route add default via 192.0.2.1")
	p.makeTunnel()
	for i, m := range []*host{p.m1, p.m2} {
		m.do(func() (err error) { m.dir, err = network.Open(t.TempDir()); return err })
		m.define(slice("shop.network", fmt.Sprintf("10.48.%d.0/24", i), false, "10.48.0.0/21"), slice("back.network", fmt.Sprintf("10.48.%d.0/24", 8+i), true, "10.48.8.0/21"))
	}
	return p
}

// makeTunnel stands in for clusterd-overlay.service. With one hardware address and no ARP, a veth
// pair carries any packet, as the tunnel does.
func (p pair) makeTunnel() {
	const link = network.Tunnel
	p.m1.ip(fmt.Sprintf("link add %[1]s address 02:00:00:00:00:01 type veth peer name %[1]s address 02:00:00:00:00:01 netns %[2]d", link, p.m2.thread))
	for _, m := range []*host{p.m1, p.m2} {
		m.do(func() error { return set("ipv4/conf/all/rp_filter", "2") }) // as systemd has it
		m.ip("link set " + link + " up arp off")
	}
	for i, m := range []*host{p.m1, p.m2} {
		m.do(func() error {
			k, err := open()
			if err != nil {
				return err
			}
			defer k.close()
			return awaitCarrier(k.links, link)
		})
		m.ip("route replace unreachable 10.48.0.0/12")
		for _, first := range []int{0, 8} {
			m.ip(fmt.Sprintf("address add 10.48.%d.1/32 dev %s", first+i, link), fmt.Sprintf("route add 10.48.%d.0/21 dev %s src 10.48.%d.1", first, link, first+i))
		}
	}
}

func TestOverlayIsolation(t *testing.T) {
	p := newPair(t)
	m1, m2, neighbour := p.m1, p.m2, p.neighbour
	probe := fmt.Sprint(":", network.ProbePort)
	checkCalls(t,
		call{name: "a probe, without any container", from: m1, to: "10.48.1.1" + probe, at: m2, sender: "10.48.0.1"},
		call{name: "a probe from another network's gateway", from: m1, bind: "10.48.8.1", to: "10.48.1.1" + probe, at: m2},
	)
	web, db := m1.start("web", "8080:9000/udp", "shop.network"), m2.start("db", "", "shop.network")
	job, store := m1.start("job", "", "back.network"), m2.start("store", "", "back.network")
	both, plain := m1.start("both", "", "", "shop.network"), m1.start("plain", "")
	m1.nft("table ip other { chain in { type nat hook prerouting priority -101; udp dport 7000 dnat to " + both.address + echoPort + "; }; }")
	neighbour.ip("address add 10.48.1.200/32 dev lo")
	open := []call{
		{name: "to another machine", from: web, to: db.address + echoPort, at: db, sender: web.address},
		{name: "from another machine", from: db, to: web.address + echoPort, at: web, sender: db.address},
		{name: "on an internal network", from: job, to: store.address + echoPort, at: store, sender: job.address},
		{name: "beside the default route", from: both, to: db.address + echoPort, at: db, sender: both.address},
		{name: "to the world", from: web, to: "192.0.2.2" + echoPort, at: neighbour, sender: "192.0.2.1"},
		{name: "a published port", from: neighbour, to: "192.0.2.1:8080", at: web, sender: "192.0.2.2"},
		{name: "a published port, from loopback", from: m1, to: "127.0.0.1:8080", at: web, sender: "10.48.0.1"},
	}
	closed := []call{
		{name: "to another network", from: web, to: store.address + echoPort, at: store},
		{name: "from an internal network", from: job, to: db.address + echoPort, at: db},
		{name: "to another network on the machine", from: job, to: web.address + echoPort, at: web},
		{name: "from an internal network to the world", from: job, to: "192.0.2.2" + echoPort, at: neighbour},
		{name: "from the default bridge", from: plain, to: web.address + echoPort, at: web},
		{name: "from the default bridge into the tunnel", from: plain, to: db.address + echoPort, at: db},
		{name: "from a neighbour", from: neighbour, to: web.address + echoPort, at: web},
		{name: "from a neighbour into the tunnel", from: neighbour, to: db.address + echoPort, at: db},
		{name: "from a neighbour with a member's address", from: neighbour, bind: "10.48.1.200", to: "192.0.2.1:8080", at: web},
		{name: "translated by another table", from: neighbour, to: "192.0.2.1:7000", at: both},
		{name: "from the machine into the tunnel", from: m1, to: db.address + echoPort, at: db},
		{name: "from a member to another machine", from: db, to: "10.48.0.1" + echoPort, at: m1},
	}
	checkCalls(t, append(append(open, closed...), call{name: "from the machine", from: m2, to: db.address + echoPort, at: db})...)
	if routes := job.ip("route"); !strings.Contains(routes, network.NamesFar.String()+" via 10.48.8.1") || strings.Contains(routes, "default") {
		t.Errorf("on an internal network there are the routes\n%s", routes)
	}

	// A firewall is reloaded on one machine, and the tunnel is made anew.
	m1.nft("flush ruleset")
	for _, c := range open {
		c.sender = ""
		closed = append(closed, c)
	}
	checkCalls(t, closed...)
	m1.do(func() error { _, err := Repair(m1.dir, always); return err })
	m1.ip("link del " + network.Tunnel)
	p.makeTunnel()
	checkCalls(t, open...)

	// The routes are lost, and the router would take anything.
	m1.ip("link del "+network.Tunnel, "route del unreachable 10.48.0.0/12")
	neighbour.ip("route add local 10.48.0.0/12 dev lo")
	checkCalls(t,
		call{name: "without routes", from: web, to: db.address + echoPort, at: neighbour},
		call{name: "a probe without routes", from: m1, to: "10.48.1.1" + probe, at: neighbour},
	)
}

// TestOverlayDistrustsItsPeers: the other machine has no rules, and sends what it likes.
func TestOverlayDistrustsItsPeers(t *testing.T) {
	p := newPair(t)
	web, job, plain := p.m1.start("web", "", "shop.network"), p.m1.start("job", "", "back.network"), p.m1.start("plain", "8080:9000/udp")
	p.m2.do(func() error {
		return errors.Join(os.RemoveAll(string(p.m2.dir.Overlays())), UpdateOverlays(p.m2.dir, network.Config{}, "", always))
	})
	if left := p.m2.nft("list ruleset") + p.m2.ip("rule show pref 89", "link show type bridge"); left != "" {
		t.Errorf("without definitions this is left:\n%s", left)
	}
	p.m2.ip("route add default dev " + network.Tunnel)
	closed := []call{
		{name: "to another network", from: p.m2, bind: "10.48.1.1", to: job.address + echoPort, at: job},
		{name: "to the default bridge", from: p.m2, to: plain.address + echoPort, at: plain},
		{name: "to a published port", from: p.m2, to: "10.48.0.1:8080", at: plain},
		{name: "to the world", from: p.m2, to: "192.0.2.2" + echoPort, at: p.neighbour},
		{name: "to the machine", from: p.m2, to: "10.48.0.1" + echoPort, at: p.m1},
		{name: "a probe to the machine's address", from: p.m2, to: fmt.Sprint("192.0.2.1:", network.ProbePort), at: p.m1},
	}
	checkCalls(t, append(closed, call{name: "to its own network", from: p.m2, to: web.address + echoPort, at: web, sender: "10.48.1.1"})...)
	p.m1.nft("flush ruleset")
	checkCalls(t, closed...)
}

// TestServiceAddresses stands in for the balancer, behind a firewall like ufw's.
func TestServiceAddresses(t *testing.T) {
	p := newPair(t)
	p.m1.nft(`table ip filter {
		chain INPUT { type filter hook input priority 0; policy drop; ct state established,related accept; }
		chain FORWARD { type filter hook forward priority 0; policy drop; }
	}`)
	p.m1.do(func() error { _, err := Repair(p.m1.dir, always); return err })
	checkCalls(t, call{name: "a probe", from: p.m2, to: fmt.Sprint("10.48.0.1:", network.ProbePort), at: p.m1, sender: "10.48.1.1"})
	for name, prefix := range map[string]string{"shop.network": "10.48.0.", "back.network": "10.48.8."} {
		caller, near, far := p.m1.start("caller", "", name), p.m1.start("near", "", name), p.m2.start("far", "", name)
		pool := map[string]string{"shop.network": "10.48.7.", "back.network": "10.48.15."}[name]
		p.m1.nft(fmt.Sprintf(`table ip balancer {
			chain calls { type nat hook prerouting priority -110; ip daddr %[1]s1 dnat to %[2]s; ip daddr %[1]s2 dnat to %[3]s; ip daddr %[1]s3 dnat to %[4]s; }
			chain none { type filter hook forward priority -10; ip daddr %[1]s4 meta l4proto tcp reject with tcp reset; ip daddr %[1]s4 reject; }
		}`, pool, caller.address, near.address, far.address))
		for _, filtered := range []string{"0", "1"} {
			if err := p.m1.try(func() error { return set("bridge/bridge-nf-call-iptables", filtered) }); err != nil && filtered == "1" {
				continue // this kernel has not loaded br_netfilter
			}
			with := " on " + name + ", br_netfilter " + filtered
			checkCalls(t,
				call{name: "to itself" + with, from: caller, to: pool + "1" + echoPort, at: caller, sender: prefix + "1"},
				call{name: "on its bridge" + with, from: caller, to: pool + "2" + echoPort,
					at: near, sender: caller.address},
				call{name: "to another machine" + with, from: caller, to: pool + "3" + echoPort, at: far, sender: caller.address},
				call{name: "without a service address" + with, from: caller, to: near.address + echoPort, at: near, sender: caller.address},
			)
			for _, protocol := range []string{"tcp4", "udp4"} {
				if err := caller.try(func() error { return ask(protocol, pool+"4"+echoPort) }); !errors.Is(err, unix.ECONNREFUSED) {
					t.Errorf("%s without an instance%s: %v", protocol, with, err)
				}
			}
		}
	}
}

func ask(protocol, address string) error {
	conn, err := net.DialTimeout(protocol, address, 10*time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte("?"))
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(10*time.Second))); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

func TestOverlayChanges(t *testing.T) {
	p := newPair(t)
	job := p.m1.start("job", "", "back.network")
	grown := slice("back.network", "10.48.8.0/24", false, "10.48.8.0/21", "10.48.16.0/20")
	grown.MTU = 1300
	p.m1.ip("route add 10.48.16.0/20 dev " + network.Tunnel)
	p.m1.define(grown)
	must(t, p.m2.dir.Overlays().Drop(grown.Name))
	p.m2.define(slice(grown.Name, "10.48.16.0/24", false, "10.48.8.0/21", "10.48.16.0/20"))
	store := p.m2.start("store", "", grown.Name)
	checkCalls(t,
		call{name: "to the new block", from: job, to: store.address + echoPort, at: store, sender: job.address},
		call{name: "it is not internal any more", from: job, to: "192.0.2.2" + echoPort, at: p.neighbour, sender: "192.0.2.1"},
	)
	if got := job.ip("route", "link show eth0"); !strings.Contains(got, "10.48.16.0/20 via 10.48.8.1") || !strings.Contains(got, "mtu 1300") {
		t.Errorf("the container has\n%s", got)
	}
	p.m1.do(func() error {
		if problem, err := Verify(p.m1.dir, always); problem != "" || err != nil {
			t.Errorf("verify: %s, %v", problem, err)
		}
		taken, err := Routes()
		if !strings.Contains(fmt.Sprint(taken), "10.48.0.0/12") {
			t.Errorf("a new network may get a part of the cluster's range: only %v are taken", taken)
		}
		return err
	})
}

// TestOverlayAfterARestore: the machine gets other slices while containers run.
func TestOverlayAfterARestore(t *testing.T) {
	p := newPair(t)
	stray, db := p.m1.start("stray", "", "shop.network"), p.m2.start("db", "", "shop.network")
	p.m1.define(slice("shop.network", "10.48.2.0/24", false, "10.48.0.0/21"))
	web := p.m1.start("web", "", "shop.network")
	checkCalls(t,
		call{name: "from the new slice", from: web, to: db.address + echoPort, at: db, sender: web.address},
		call{name: "from the old slice", from: stray, to: db.address + echoPort, at: db},
	)
	must(t, p.m1.dir.Overlays().Put(slice("next.network", "10.48.0.0/24", false, "10.48.0.0/21")))
	err := p.m1.try(func() error {
		l, err := lockRecords(p.m1.dir, always)
		if err != nil {
			return err
		}
		defer l.release()
		_, _, err = l.claim(network.Config{}, Request{ID: "1", Joins: []Join{{Network: "next.network"}}})
		return err
	})
	if !strings.Contains(fmt.Sprint(err), "nsrun stop stray") {
		t.Errorf("with the earlier slice: got %v", err)
	}
}

func TestOtherFirewallsAdmitTheTunnelUntilTheLastNetworkGoes(t *testing.T) {
	for _, withContainer := range []bool{false, true} {
		m := newPair(t).m1
		m.nft("table ip filter { chain INPUT { type filter hook input priority 0; policy drop; }; }")
		m.do(func() error { _, err := Repair(m.dir, always); return err })
		if withContainer {
			m.start("plain", "")
		}
		before := m.nft("list table ip filter")
		must(t, os.RemoveAll(string(m.dir.Overlays())))
		m.define()
		if after := m.nft("list table ip filter"); !strings.Contains(before, ourTunnel) || strings.Contains(after, ourTunnel) {
			t.Errorf("with a container: %t\nbefore: %s\nafter: %s", withContainer, before, after)
		}
	}
}
