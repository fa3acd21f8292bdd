// The tests run the service and the real tunnel on machines that are namespaces. This program
// stands in for the processes on them, and scripts stand in for systemctl and nsrun-network.
//
//test:norace the service runs in other processes
package overlayd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

const (
	roleVariable  = "KEEPER_TEST_ROLE"
	transferBytes = 4 << 20
	timeout       = time.Minute
)

var programs string // a directory

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		if err := play(role, os.Args[1:]); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	var err error
	if programs, err = os.MkdirTemp("", "keeper"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(programs)
	m.Run()
}

func play(role string, args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	s, _ := local.Networks.Get("shop.network")
	switch role {
	case "keeper":
		return Run(ctx, os.Stderr)
	case "check":
		return json.NewEncoder(os.Stdout).Encode(tunnelprobe.Check(ctx, s))
	case "status":
		fmt.Print(tunnelprobe.ReadStatus(ctx).Problems)
	case "withdrawn":
		wait, _ := time.ParseDuration(args[1])
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		fmt.Print(tunnelprobe.AwaitWithdrawn(ctx, s, netip.MustParseAddr(args[0])))
	case "squat":
		conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: overlay.Port})
		if err != nil {
			return err
		}
		defer conn.Close()
		fmt.Println("ready")
		<-ctx.Done()
	case "fetch":
		conn, err := net.DialTimeout("tcp", args[0], timeout)
		if err != nil {
			return err
		}
		conn.SetDeadline(time.Now().Add(timeout))
		_, err = io.CopyN(io.Discard, conn, transferBytes)
		return err
	case "init":
		return serveTransfers()
	}
	return nil
}

func serveTransfers() error {
	l, err := net.Listen("tcp", ":80")
	for fmt.Println("ready"); err == nil; {
		var conn net.Conn
		if conn, err = l.Accept(); err == nil {
			conn.Write(make([]byte, transferBytes))
			conn.Close()
		}
	}
	return err
}

var install = sync.OnceValue(func() error {
	for name, script := range map[string]string{
		"nsrun-network": `echo "$@" $(ip route | grep -c clusterd-wg) routes >>/run/nsrun-network.log; [ ! -e /run/broken ]`,
		"systemctl": `case "$*" in
			*" start "*) flock -n /run/tunnel.lock sh -c "echo \$\$ >/run/tunnel.pid; exec $(sed -n 's/^ExecStart=//p' /run/systemd/system/clusterd-tunnel.service)" >>/run/log 2>&1 & ;;
			stop*) kill $(cat /run/tunnel.pid); flock /run/tunnel.lock true ;;
			esac`,
	} {
		if err := os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
			return err
		}
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", programs, "../../../cmd/clusterd-tunnel").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
})

// machine has its own network, processes and /run.
type machine struct {
	overlay.Peer
	t      *testing.T
	number int
	pid    int // of its first process, outside
	daemon *exec.Cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func boot(t *testing.T, number int) *machine {
	needs.Root(t)
	needs.Program(t, "nft", "nftables")
	must(t, install())
	self, err := os.Executable()
	must(t, err)
	first := exec.Command("sh", "-ec", "mount -t tmpfs run /run; mkdir -p /run/systemd/system "+string(local.Networks)+"; ip link set lo up; exec $0", self)
	first.Env = append(os.Environ(), roleVariable+"=init")
	first.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	startReady(t, first)
	name := fmt.Sprint("m", number)
	m := &machine{t: t, number: number, pid: first.Process.Pid, Peer: overlay.Peer{
		Machine: registry.MachineID(name), Hostname: name,
		MachineSubnet: netip.MustParsePrefix(fmt.Sprintf("10.48.%d.0/24", number)),
		Endpoint:      netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:%d", number, overlay.Port)),
	}}
	t.Cleanup(func() {
		if log, _ := os.ReadFile(m.path("/run/log")); t.Failed() || testing.Verbose() {
			t.Logf("log of %s:\n%s", name, log)
		}
		first.Process.Kill() // and with it all the others
		if m.daemon != nil {
			m.daemon.Wait()
		}
		first.Wait()
	})
	return m
}

func startReady(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("%s: %s", cmd, line)
	}
}

// pair boots two machines with keys, and connects them through a third that routes nothing.
func pair(t *testing.T) (m1, m2, wire *machine) {
	t.Parallel()
	m1, m2, wire = boot(t, 1), boot(t, 2), boot(t, 0)
	wire.sh("ip link add switch up type bridge")
	for _, m := range []*machine{m1, m2} {
		m.plug(wire)
		m.newKey()
		m.sh(`nft 'table ip marks { chain out { type filter hook output priority 0; oifname "clusterd-wg" meta mark set 1; }; chain in { type filter hook prerouting priority 0; iifname "clusterd-wg" meta mark set 1; }; }'`) // for the guard, as nsrun does
	}
	return m1, m2, wire
}

func (m *machine) plug(wire *machine) {
	// Without offloads the wire sees packets of their real size.
	must(m.t, exec.Command("nsenter", "-t", fmt.Sprint(wire.pid), "-n", "ip", "link", "add", m.Hostname, "up", "master", "switch",
		"type", "veth", "peer", "eth0", "gso_max_segs", "1", "netns", fmt.Sprint(m.pid)).Run())
	m.sh(fmt.Sprintf("ip address add 192.0.2.%d/24 dev eth0; ip link set eth0 up; ip route add default dev eth0", m.number))
}

func (m *machine) path(name string) string { return fmt.Sprint("/proc/", m.pid, "/root", name) }

func (m *machine) newKey() {
	key, err := wgtypes.GeneratePrivateKey()
	must(m.t, err)
	must(m.t, os.WriteFile(m.path(local.KeyFile), []byte(key.String()+"\n"), 0o600))
	m.Key = key.PublicKey().String()
}

// command runs a script on the machine. In it, $0 is this program in a role.
func (m *machine) command(role, script string) *exec.Cmd {
	self, _ := os.Executable()
	cmd := exec.Command("nsenter", "-t", fmt.Sprint(m.pid), "-n", "-m", "-p", "sh", "-ec", script, self)
	cmd.Env = append(os.Environ(), roleVariable+"="+role, "PATH="+programs+":"+os.Getenv("PATH"))
	return cmd
}

func (m *machine) as(role, script string) string {
	m.t.Helper()
	out, err := m.command(role, script).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %s %s: %v\n%s", m.Hostname, role, script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (m *machine) sh(script string) string { m.t.Helper(); return m.as("", script) }

func (m *machine) start() {
	m.daemon = m.command("keeper", "echo $$ >/run/keeper.pid; exec $0 2>>/run/log")
	must(m.t, m.daemon.Start())
}

func (m *machine) awaitExit() {
	m.t.Helper()
	defer time.AfterFunc(timeout, func() { syscall.Kill(m.pid, syscall.SIGKILL) }).Stop()
	must(m.t, m.daemon.Wait())
}

func shop(machines ...*machine) overlay.View {
	v := overlay.View{Name: "shop.network", Range: netip.MustParsePrefix("10.48.0.0/12"),
		Blocks: []netip.Prefix{netip.MustParsePrefix("10.48.0.0/21")}, Pools: []netip.Prefix{netip.MustParsePrefix("10.48.0.0/24")}}
	for _, m := range machines {
		v.Peers = append(v.Peers, m.Peer)
	}
	return v
}

func (m *machine) files() local.Dir { return local.Dir(m.path(string(local.Networks))) }

func tell(v overlay.View, machines ...*machine) {
	for _, m := range machines {
		must(m.t, m.files().Put(local.State{View: v, Own: m.Peer}))
	}
}

// connect starts the service on two machines, and waits until the tunnel works.
func connect(m1, m2 *machine) {
	m1.t.Helper()
	tell(shop(m1, m2), m1, m2)
	m1.start()
	m2.start()
	m1.awaitPath("")
	m2.awaitPath("")
}

func (m *machine) eventually(what string, look func() (seen string, ok bool)) {
	m.t.Helper()
	poll := time.NewTicker(30 * time.Millisecond)
	defer poll.Stop()
	for end := time.Now().Add(timeout); ; <-poll.C {
		if seen, ok := look(); ok {
			return
		} else if time.Now().After(end) {
			m.t.Fatalf("%s: waited for %s, last saw:\n%s", m.Hostname, what, seen)
		}
	}
}

func (m *machine) await(role, script, want string) {
	m.t.Helper()
	m.eventually(script+" to print "+want, func() (string, bool) {
		out, _ := m.command(role, script).CombinedOutput()
		return string(out), strings.Contains(string(out), want)
	})
}

// awaitPath waits until the path to the other machine has this problem, or none.
func (m *machine) awaitPath(problem string) overlay.Path {
	m.t.Helper()
	var paths []overlay.Path
	m.eventually("a path with the problem: "+problem, func() (string, bool) {
		out := m.as("check", "$0")
		paths = nil
		must(m.t, json.Unmarshal([]byte(out), &paths))
		return out, len(paths) == 1 && strings.Contains(paths[0].Problem, problem) && (paths[0].Problem == "") == (problem == "")
	})
	return paths[0]
}

func (m *machine) fetchFrom(other *machine) {
	m.t.Helper()
	m.as("fetch", fmt.Sprint("$0 ", other.Gateway(), ":80"))
}
