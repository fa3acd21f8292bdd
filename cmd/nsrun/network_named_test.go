package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/network"
)

// TestNamedNetworks is TestNetwork for networks that people make.
//
//test:slow it waits for packets that never come
func TestNamedNetworks(t *testing.T) {
	onMachines(t, []machineTest{
		{"containers find each other by name", testNames},
		{"IPv6", testNamedIPv6},
		{"killed at any moment", testNamedKilled},
		{"many at once", testNamedParallel},
		{"create, ls, inspect and rm", testNetworkVerbs},
	})
}

// hosts reads a container's /etc/hosts.
func (m *machine) hosts(name string) string {
	m.Helper()
	out, code := m.nsrun("exec", name, "cat", "/etc/hosts")
	if code != 0 {
		m.Fatalf("read the hosts of %s: %s", name, out)
	}
	return out
}

func testNames(m *machine) {
	m.must("nsrun", "network", "create", "shop")
	m.runs("true")
	before := m.state()
	m.starts("app", "sleep 600", "--network", "shop", "--add-host", "far:192.0.2.77", "--add-host", "gw:host-gateway")
	own := m.record("app").File
	inode := func() uint64 {
		info, err := os.Stat(own)
		must(m, err)
		return inodeOf(info)
	}
	first := inode()
	if out, code := m.nsrun("exec", "app", "sh", "-c", "echo 192.0.2.78 mine >>/etc/hosts"); code != 0 {
		m.Errorf("the program can't write its own lines: %s", out)
	}
	m.starts("db", web(80), "--network", "shop:alias=store", "--hostname", "dbhost", "-p", "8080:80")
	m.served("127.0.0.1:8080")
	if !m.asked(machineAddress + ":8080") {
		m.Error("the neighbour doesn't reach the published port")
	}
	for _, name := range []string{"db", "store", "dbhost"} {
		if out, code := m.nsrun("exec", "app", "timeout", "3", "wget", "-q", "-O", "-", "http://"+name+"/"); code != 0 || out != "hello\n" {
			m.Errorf("app gets at %s: %d, %q\n%s", name, code, out, m.hosts("app"))
		}
	}
	if out := m.runs("wget -q -O - http://db/; ping -c 1 -W 2 "+neighbourAddress, "--network=shop", "--cap-add", "NET_RAW"); !strings.Contains(out, "hello") || !strings.Contains(out, "1 packets received") {
		m.Errorf("one that starts last reaches db by name, and others outside: %s", out)
	}
	m.starts("beside", "sleep 600", "--network=container:app")
	m.nsrun("rm", "-f", "db")
	if text := m.hosts("app"); strings.Contains(text, "dbhost") {
		m.Errorf("db has gone, and app still has\n%s", text)
	}
	m.starts("db", web(80), "--network", "shop:ip="+m.free("shop", 99).String())
	text := m.hosts("app")
	for _, want := range []string{m.free("shop", 99).String() + "\tdb", "192.0.2.77\tfar\n", "192.0.2.78 mine\n", "\thost.containers.internal host.docker.internal gw"} {
		if !strings.Contains(text, want) {
			m.Errorf("db has another address; %q is not in\n%s", want, text)
		}
	}
	if beside := m.hosts("beside"); beside != text {
		m.Errorf("in the same network there is\n%s\nand\n%s", text, beside)
	}
	if now := inode(); now != first {
		m.Errorf("the file is another: inode %d, then %d", first, now)
	}
	m.nsrun("rm", "-f", "beside", "db", "app")
	m.clean(before)
}

// free is the nth address of a network.
func (m *machine) free(name string, n network.Address) network.Address {
	m.Helper()
	found, err := network.Definitions(m.dir + "/networks").Find(name)
	must(m, err)
	return found.Subnet.Base + n
}

func testApart(m *machine) {
	for _, args := range []string{"front", "back --internal"} {
		m.must(append([]string{"nsrun", "network", "create"}, strings.Fields(args)...)...)
	}
	m.runs("true")
	before := m.state()
	m.starts("old", web(80))
	m.starts("web", web(80), "--network", "front", "-p", "8080:80")
	m.starts("db", web(80), "--network", "back")
	m.starts("app", web(80), "--network", "back", "--network", "front:alias=both")
	m.served("127.0.0.1:8080")
	address := func(name string) string { return m.record(name).Address.String() }
	for _, row := range []struct {
		from, to string
		want     bool
	}{
		{"app", "web", true}, {"app", "db", true}, {"web", "both", true}, {"db", "app", true},
		{"web", address("db"), false}, {"web", address("old"), false}, {"old", address("web"), false},
		{"db", address("web"), false}, {"db", neighbourAddress + ":8080", false}, {"db", machineAddress + ":8080", false},
		{"old", machineAddress + ":8080", true},
	} {
		out, _ := m.nsrun("exec", row.from, "timeout", "2", "wget", "-q", "-O", "-", "http://"+row.to+"/")
		if strings.Contains(out, "hello") != row.want {
			m.Errorf("%s reaches %s: want %v, got %q", row.from, row.to, row.want, out)
		}
	}
	if out, _ := m.nsrun("exec", "app", "ip", "route"); !strings.Contains(out, "default via "+m.free("front", 1).String()+" dev eth1") {
		m.Errorf("the way out isn't by the network that has one:\n%s", out)
	}
	if out, _ := m.nsrun("exec", "db", "ip", "route"); strings.Contains(out, "default") {
		m.Errorf("an internal network leads out:\n%s", out)
	}
	m.nsrun("rm", "-f", "old", "web", "db", "app")
	m.clean(before)
}

func testNamedIPv6(m *machine) {
	const own, neighbour = "fd00:7::1", "fd00:7::2"
	outside := []string{"nsenter", "-t", strconv.Itoa(m.outside), "-n"}
	m.must("ip", "address", "add", own+"/64", "dev", "eth0", "nodad")
	m.must(append(outside, "ip", "address", "add", neighbour+"/64", "dev", "eth0", "nodad")...)
	m.must("nsrun", "network", "create", "--subnet", "fd00:9::/64", "six")
	m.must("nsrun", "network", "create", "--ipv6", "--internal", "within")
	m.runs("true", "--network=six") // from now on the machine forwards packets
	six := func() string {
		return m.state() + m.must("sh", "-c", "grep . /proc/sys/net/ipv6/conf/all/forwarding /proc/sys/net/ipv6/conf/*/accept_ra; ip -6 route | grep -v fe80; true")
	}
	before := six()
	m.starts("web", web(80), "--network", "six:ip6=fd00:9::77", "-p", "8080:80")
	m.starts("other", web(80), "--network", "within")
	m.served("127.0.0.1:8080")
	out := m.runs("ping6 -c 1 -W 2 "+neighbour+"; ping6 -c 1 -W 2 web; wget -q -O - http://[fd00:9::77]/; grep -c fd00:9 /etc/hosts", "--network=six", "--cap-add", "NET_RAW")
	if strings.Count(out, "1 packets received") != 2 || !strings.Contains(out, "hello") {
		m.Errorf("by IPv6 a container reaches the world and others: %s\n%s", out, m.must("nft", "list", "ruleset"))
	}
	m.must(append(outside, "ip", "route", "add", "fd00:9::/64", "via", own)...)
	if m.asked("[fd00:9::77]") {
		m.Error("the neighbour reaches the container by its own address")
	}
	if out, _ := m.nsrun("exec", "other", "ip", "-6", "route"); strings.Contains(out, "default") {
		m.Errorf("an internal network leads out: %s", out)
	}
	if out, code := m.nsrun("run", "--rm", "--network=six", "--ip6=fd00:9::77", "--rootfs", m.root, "true"); code != 125 || !strings.Contains(out, "address fd00:9::77 is used by container web") {
		m.Errorf("an address that is taken: %d, %s", code, out)
	}
	m.nsrun("rm", "-f", "web", "other")
	m.clean(strings.SplitN(before, "/proc/sys/net/ipv6", 2)[0])
	if now := six(); now != before {
		m.Errorf("this is left:\n%s\nbefore there was:\n%s", now, before)
	}
}

// testForward6 is testForward for IPv6, which has no setting for single links.
func testForward6(m *machine) {
	const right = "fd00:8::2"
	left, other := strconv.Itoa(m.outside), strconv.Itoa(m.attach("eth1", "198.51.100.1", "198.51.100.2"))
	for _, at := range [][]string{{left, "eth0", "fd00:7::1", "fd00:7::2"}, {other, "eth1", "fd00:8::1", right}} {
		m.must("ip", "address", "add", at[2]+"/64", "dev", at[1], "nodad")
		m.must("nsenter", "-t", at[0], "-n", "ip", "address", "add", at[3]+"/64", "dev", "eth0", "nodad")
		m.must("nsenter", "-t", at[0], "-n", "ip", "route", "add", "default", "via", at[2])
	}
	settings := func() string {
		return m.must("sh", "-c", "cd /proc/sys/net/ipv6/conf; echo $(cat all/forwarding eth0/accept_ra)")
	}
	want := func(when string, passes bool, set string) {
		m.Helper()
		if got := m.command("nsenter", "-t", left, "-n", "busybox", "ping6", "-c", "1", "-W", "2", right).Run() == nil; got != passes {
			m.Errorf("%s: packets are forwarded: %v\n%s", when, got, m.must("nft", "list", "ruleset"))
		}
		if got := strings.TrimSpace(settings()); got != set {
			m.Errorf("%s: forwarding and accept_ra are %s, want %s", when, got, set)
		}
	}
	m.must("nsrun", "network", "create", "--ipv6", "--internal", "within")
	m.must("nsrun", "network", "create", "--ipv6", "six")
	m.starts("inner", "sleep 600", "--network", "within")
	want("no container leads out", false, "0 1")
	m.starts("web", "sleep 600", "--network", "six")
	want("a container leads out", true, "1 2")
	m.nsrun("rm", "-f", "web", "inner")
	want("the last one has gone", true, "1 2")
}

// testNamedKilled kills starts on named networks: the records are true, and
// what is left goes with the next call.
func testNamedKilled(m *machine) {
	m.must("nsrun", "network", "create", "--ipv6", "shop")
	m.must("nsrun", "network", "create", "back")
	m.runs("true")
	before := m.state()
	const seed = 1
	rng := rand.New(rand.NewPCG(seed, seed))
	m.starts("stays", "sleep 600", "--network", "back")
	for i := range 40 {
		var said bytes.Buffer
		cmd := m.command("nsrun", "run", "--rm", "--name", "web", "--rootfs", m.root+":O", "--network", "shop", "--network", "back", "-p", "8080:80", "sleep", "600")
		cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &said, &said, &syscall.SysProcAttr{Setpgid: true}
		must(m, cmd.Start())
		select {
		case <-m.Context().Done():
		case <-time.After(time.Duration(rng.IntN(60)) * time.Millisecond):
		}
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if said.Len() > 0 {
			m.Fatalf("seed %d, kill %d: a start after a kill said %s", seed, i, said.String())
		}
	}
	m.starts("web", web(80), "--network", "shop", "--network", "back", "-p", "8080:80")
	m.served("127.0.0.1:8080")
	if n := strings.Count(m.hosts("stays"), "web"); n != 1 {
		m.Errorf("after kills one finds web %d times in\n%s", n, m.hosts("stays"))
	}
	m.nsrun("rm", "-f", "web")
	if text := m.hosts("stays"); strings.Contains(text, "web") {
		m.Errorf("web has gone, and is in\n%s", text)
	}
	m.nsrun("rm", "-f", "stays")
	m.clean(before)
}

// testNamedParallel starts many at once: each gets to know all others.
func testNamedParallel(m *machine) {
	m.must("nsrun", "network", "create", "shop")
	m.runs("true")
	before := m.state()
	const count = 40
	cmds := make([]*exec.Cmd, count)
	for i := range cmds {
		cmds[i] = m.command("nsrun", "run", "--rm", "--name", fmt.Sprintf("c%d", i), "--rootfs", m.root+":O", "--network=shop", "sleep", "600")
		must(m, cmds[i].Start())
	}
	m.eventually("all run", func() bool {
		out, _ := m.nsrun("ps", "-q", "--filter", "status=running", "--filter", "network=shop")
		return strings.Count(out, "\n") == count
	})
	for _, name := range []string{"c0", "c17", "c39"} {
		if text := m.hosts(name); strings.Count(text, "\t# nsrun\n") != count+1 {
			m.Errorf("%s knows\n%s", name, text)
		}
	}
	for _, cmd := range cmds {
		cmd.Process.Kill()
		cmd.Wait()
	}
	m.clean(before)
}

func testNetworkVerbs(m *machine) {
	says := func(want string, code int, args ...string) {
		m.Helper()
		out, got := m.nsrun(args...)
		if got != code || !strings.Contains(out, want) {
			m.Errorf("%s: exit code %d, %s; want %d and %s", strings.Join(args, " "), got, out, code, want)
		}
	}
	says("network shop: no such network; make it: nsrun network create shop", 125, "run", "-p", "80:80", "--network=shop", "--rootfs", m.root, "true")
	says("network shop.network: no such network; shop-network.service makes it", 125, "run", "--network=shop.network", "--rootfs", m.root, "true")
	id := strings.TrimSpace(m.must("nsrun", "network", "create", "--subnet=10.99.1.0/24", "--gateway=10.99.1.254", "--ip-range=10.99.1.128/28", "--alias=shop.network", "--label=a=b", "shop"))
	says("network with name shop already exists", 1, "network", "create", "shop")
	says("with different settings", 0, "network", "create", "--ignore", "shop")
	if out, code := m.nsrun("network", "create", "--ignore", "--subnet=10.99.1.0/24", "--gateway=10.99.1.254", "--ip-range=10.99.1.128/28", "--label=a=b", "shop"); code != 0 || out != id+"\n" {
		m.Errorf("make the same again: %d, %s", code, out)
	}
	says("network shop has 10.99.1.0/24", 1, "network", "create", "--subnet=10.99.0.0/16", "other")
	says("a route to 192.0.2.0/24", 1, "network", "create", "--subnet=192.0.2.0/25", "other")
	says(id[:12]+"   shop      bridge    local", 0, "network", "ls")
	m.starts("web", web(80), "--network=shop.network")
	says("network shop is in use by web; stop that first: nsrun stop web", 1, "network", "rm", "shop")
	says(`[{"Subnet":"10.99.1.0/24","Gateway":"10.99.1.254","IPRange":"10.99.1.128/28"}] map[a:b]`, 0, "network", "inspect", "-f", "{{json .IPAM.Config}} {{.Labels}}", "shop")
	says(`"Name": "web"`, 0, "network", "inspect", "shop")
	says("10.99.1.1", 0, "inspect", "-f", "{{.NetworkSettings.Networks.shop.IPAddress}} {{.HostConfig.NetworkMode}}", "web")
	says("web", 0, "ps", "--filter", "network=shop", "--format", "{{.Names}} {{.Networks}}")
	changed := []string{"network", "create", "--ignore", "--alias=shop.network", "--subnet=10.99.2.0/24", "shop"}
	says("with different settings", 0, changed...) // web is on it
	m.nsrun("rm", "-f", "web")
	if out, code := m.nsrun(changed...); code != 0 || out == id+"\n" {
		m.Errorf("a unit's network that changed is made again: %d, %s", code, out)
	}
	says("10.99.2.0/24", 0, "network", "inspect", "-f", "{{json .IPAM.Config}}", "shop")
	m.must("nsrun", "run", "--rm", "--network=shop", "--rootfs", m.root, "true")
	m.must(append([]string{"nsrun", "network", "create", "--internal"}, changed[2:]...)...)
	says("true", 0, "network", "inspect", "-f", "{{.Internal}}", "shop")
	m.must("nsrun", "network", "create", "unused")
	if out, code := m.nsrun("network", "prune", "-f"); code != 0 || out != "Deleted Networks:\nunused\n\n" {
		m.Errorf("prune leaves a unit's network, and removes others: %d, %s", code, out)
	}
	says("shop", 0, "network", "rm", "shop")
	says("nsrun network ls", 1, "network", "rm", "shop")
	says("--ip-range ADDRESS/BITS", 0, "network", "create", "--help")
}

func inodeOf(info os.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }
