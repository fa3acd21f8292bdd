package main

import (
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/network"
)

// TestFirewallReload removes the rules under running containers.
//
//test:slow it waits for packets that never come
func TestFirewallReload(t *testing.T) {
	onMachines(t, []machineTest{
		{"the watcher restores the rules", testWatch},
		{"a UDP flow that began without the table reaches its port", testFlowAfterReload},
		{"the machine is no router without the table", testNoRouterWithoutTable},
		{"marks and filters of others are kept", testOthersMarks},
	})
}

func (m *machine) networkVerb(verb string) string {
	m.Helper()
	return strings.TrimSpace(m.must(m.bin+"/nsrun-network", verb, "--run", network.RunDir))
}

func (m *machine) onNeighbour(args ...string) {
	m.Helper()
	m.must(append([]string{"nsenter", "-t", strconv.Itoa(m.outside), "-n"}, args...)...)
}

// reaches says whether a container gets the page at an address.
func (m *machine) reaches(name, address string) bool {
	out, _ := m.command("nsrun", "exec", name, "timeout", "2", "wget", "-q", "-O", "-", "http://"+address+"/").Output()
	return strings.Contains(string(out), "hello")
}

func testClosedWithoutTable(m *machine) {
	const own6, neighbour6 = "fd00:7::1", "fd00:7::2"
	m.must("ip", "address", "add", own6+"/64", "dev", "eth0", "nodad")
	m.onNeighbour("ip", "address", "add", neighbour6+"/64", "dev", "eth0", "nodad")
	m.onNeighbour("ip", "route", "add", "default", "via", machineAddress)
	m.onNeighbour("ip", "-6", "route", "add", "default", "via", own6)
	m.must("nsrun", "network", "create", "--subnet", "fd00:9::/64", "shop")
	m.must("nsrun", "network", "create", "--internal", "back")
	m.starts("web", web(80), "-p", "8080:80")
	m.starts("shop", web(80), "--network", "shop:ip6=fd00:9::77")
	m.starts("inner", "ip route add default via "+m.free("back", 1).String()+"; "+web(80), "--network", "back", "--cap-add", "NET_ADMIN")
	m.starts("local", "ip address flush dev lo; ip route add 127.0.0.1/32 via 10.86.0.1 dev eth0; "+web(80),
		"--cap-add", "NET_ADMIN", "--sysctl", "net.ipv4.conf.all.route_localnet=1")
	loopback := m.command("busybox", "httpd", "-f", "-p", "127.0.0.1:7777", "-h", m.root)
	must(m, loopback.Start())
	m.Cleanup(func() { loopback.Process.Kill(); loopback.Wait() })
	address := func(name string) string { return m.record(name).Address.String() }
	at, shop, inner := address("web"), address("shop"), address("inner")
	for _, page := range []string{"127.0.0.1:7777", "127.0.0.1:8080", shop + ":80", inner + ":80", address("local") + ":80"} {
		m.served(page)
	}
	// Each probe is a shell command, since only this thread is in the machine's network.
	neighbour := "nsenter -t " + strconv.Itoa(m.outside) + " -n timeout 2 busybox wget"
	from := func(name string) string { return "nsrun exec " + name + " timeout 2 wget" }
	probes := map[string][2]string{
		"a neighbour reaches a container":            {neighbour, at},
		"a neighbour reaches a container by IPv6":    {neighbour, "[fd00:9::77]"},
		"a neighbour reaches an internal network":    {neighbour, inner},
		"one network reaches another":                {from("web"), shop},
		"an internal network reaches another":        {from("inner"), at},
		"a container reaches the machine's loopback": {from("local"), "127.0.0.1:7777"},
	}
	check := func(when string, want bool) {
		var all sync.WaitGroup
		for what, probe := range probes {
			var out strings.Builder
			cmd := m.command("sh", "-c", probe[0]+" -q -O - 'http://"+probe[1]+"/'")
			cmd.Stdout = &out
			must(m, cmd.Start())
			all.Go(func() {
				cmd.Wait()
				if got := strings.Contains(out.String(), "hello"); got != want {
					m.Errorf("%s: %s: %v", when, what, got)
				}
			})
		}
		all.Wait()
	}
	m.must("nft", "flush", "ruleset")
	check("without the table", false)
	if !m.reaches("local", at) || !strings.Contains(get(at+":80"), "hello") {
		m.Error("without the table, the machine or a container of the same network doesn't reach web")
	}
	// The probes can succeed: it is the routing policy that stops them.
	m.must("sh", "-c", "for v in -4 -6; do for p in $(seq 86 89); do while ip $v rule del priority $p 2>/dev/null; do :; done; done; done")
	check("without the routing policy", true)
	m.networkVerb("repair")
	m.served("127.0.0.1:8080")
	m.must("nft", "flush", "ruleset")
	check("repaired and flushed again", false)
}

func testWatch(m *machine) {
	m.must("nsrun", "network", "create", "--ipv6", "six")
	m.runs("true", "--network", "six")
	before := m.state()
	m.starts("web", web(80), "-p", "8080:80")
	m.starts("six", web(80), "--network", "six")
	m.served("127.0.0.1:8080")
	rules := func() string {
		return m.must("sh", "-c", "nft -s list table ip nsrun; nft -s list table ip6 nsrun; nft -s list chain ip filter FORWARD | sort; ip rule | sort; ip -6 rule | sort; true")
	}
	whole := rules()
	if problem := m.networkVerb("verify"); problem != "" {
		m.Errorf("nothing is damaged, and verify says: %s", problem)
	}
	m.must("nft", "flush", "ruleset")
	if problem := m.networkVerb("verify"); problem != "the nftables table ip nsrun is missing" {
		m.Errorf("after a flush verify says: %q", problem)
	}
	watch := m.command(m.bin+"/nsrun-network", "watch", "--run", network.RunDir)
	watch.Stderr = os.Stderr
	must(m, watch.Start())
	ended := make(chan error, 1)
	go func() { ended <- watch.Wait(); close(ended) }()
	m.Cleanup(func() { watch.Process.Kill(); <-ended })
	for _, damage := range []string{
		"true", // it was flushed before the watcher began
		"nft flush ruleset",
		"for i in $(seq 30); do nft flush ruleset; done",
		"nft delete table ip nsrun",
		"nft delete table ip6 nsrun",
		"nft flush table ip nsrun",
		"nft flush chain ip nsrun passing",
		"nft flush chain ip6 nsrun passing",
		"nft 'flush chain ip nsrun early; delete chain ip nsrun early'",
		"nft insert rule ip nsrun passing accept",
		"nft flush map ip nsrun ports",
		"nft 'add table ip nsrun { flags dormant; }'",
		"nft delete table ip filter", // as a reload of iptables does
		"ip rule del priority 88",
		"ip -6 rule del priority 88",
	} {
		m.must("sh", "-c", damage)
		m.eventually("the rules are back after: "+damage, func() bool { return rules() == whole })
		if !m.asked(machineAddress + ":8080") {
			m.Errorf("the published port doesn't answer after: %s", damage)
		}
	}
	for _, damage := range []string{"echo 1 >ip_forward; echo 0 >ip_forward", "echo 0 >conf/nsrun0/forwarding"} {
		// One attempt could be repaired by a check that an earlier event has caused.
		for range 3 {
			m.must("sh", "-c", "cd /proc/sys/net/ipv4; "+damage)
			m.eventually("the bridge forwards after: "+damage, func() bool {
				return !strings.HasPrefix(m.must("cat", "/proc/sys/net/ipv4/conf/nsrun0/forwarding"), "0")
			})
		}
	}
	m.served(machineAddress + ":8080")
	m.nsrun("rm", "-f", "web", "six")
	m.clean(before)
	if err := <-ended; err != nil {
		m.Errorf("the watcher ends with %v", err)
	}
}

func testFlowAfterReload(m *machine) {
	m.starts("dns", "udpecho & "+web(80), "-p", "8080:80", "-p", "5353:53/udp", "-v", m.bin+"/udpecho:/bin/udpecho:ro")
	m.served("127.0.0.1:8080")
	// The new firewall tracks connections, and so remembers the flow as one for the machine itself.
	m.must("nft", "flush ruleset; add table inet fw; add chain inet fw in { type filter hook input priority 0; }; add rule inet fw in ct state established accept")
	flow, err := net.Dial("udp4", machineAddress+":5353")
	must(m, err)
	defer flow.Close()
	answered := func() bool {
		flow.SetDeadline(time.Now().Add(200 * time.Millisecond))
		flow.Write([]byte("x"))
		_, err := flow.Read(make([]byte, 1))
		return err == nil
	}
	if answered() {
		m.Fatal("the port answers without the table")
	}
	m.networkVerb("repair")
	m.eventually("the flow is answered", answered)
}

// testOthersMarks: a VPN routes containers' packets by a mark of its own, and a firewall
// drops packets with marks that it doesn't know, on a machine with a strict reverse path filter.
func testOthersMarks(m *machine) {
	const far = "203.0.113.9"
	m.onNeighbour("ip", "link", "set", "lo", "up")
	m.onNeighbour("ip", "address", "add", far+"/32", "dev", "lo")
	m.must("sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter; ip route add "+far+" via "+neighbourAddress+" table 7; ip rule add fwmark 7 table 7; ip rule add iif nsrun0 to "+far+" table 7")
	m.must("nft", "add table ip vpn; add chain ip vpn in { type filter hook prerouting priority -150; }; add rule ip vpn in ip daddr "+far+" meta mark set 7;"+
		"add chain ip vpn pass { type filter hook forward priority 0; }; add rule ip vpn pass meta mark != { 0, 7 } drop; add rule ip vpn pass ip daddr "+far+" meta mark != 7 drop")
	m.starts("web", web(80), "-p", "8080:80")
	m.served("127.0.0.1:8080")
	if !m.asked(machineAddress + ":8080") {
		m.Error("the published port doesn't answer")
	}
	m.runs("ping -c 1 -W 5 "+far+" && ping -c 1 -W 5 "+neighbourAddress, "--cap-add", "NET_RAW")
}

func testNoRouterWithoutTable(m *machine) {
	const far = "203.0.113.9"
	m.must("sh", "-ec", "ip link add lan type veth peer name lan-end; ip link set lan up; ip link set lan-end up; ip route add "+far+" dev lan")
	m.onNeighbour("ip", "route", "add", far, "via", machineAddress)
	m.starts("web", web(80))
	watch := m.command(m.bin+"/nsrun-network", "watch", "--run", network.RunDir)
	must(m, watch.Start())
	m.Cleanup(func() { watch.Process.Kill(); watch.Wait() })
	guarded := func() bool {
		_, guard, _ := strings.Cut(m.must("nft", "list", "ruleset"), "nsrun-guard")
		return strings.Contains(guard, "meta mark 0x00000000 drop")
	}
	// The watcher is stopped, so that the moment without the table lasts.
	routesAfterReload := func() bool {
		must(m, watch.Process.Signal(syscall.SIGSTOP))
		defer watch.Process.Signal(syscall.SIGCONT)
		m.must("nft", "flush ruleset; add table ip seen; add chain ip seen out { type filter hook postrouting priority 0; }; add rule ip seen out ip daddr "+far+" counter")
		m.onNeighbour("sh", "-c", "busybox ping -c 1 -W 1 "+far+"; true")
		return !strings.Contains(m.must("nft", "list", "table", "ip", "seen"), "packets 0 ")
	}
	m.eventually("the guard is there", guarded)
	if routesAfterReload() {
		m.Error("without the table, the machine forwards a neighbour's packet")
	}
	m.eventually("the table is back", func() bool { return m.networkVerb("verify") == "" })
	m.must("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	m.eventually("a router has no guard", func() bool { return !guarded() })
	if !routesAfterReload() {
		m.Error("without the table, a router doesn't forward a neighbour's packet")
	}
}
