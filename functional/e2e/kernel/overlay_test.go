//test:inside TestKernelOfDebian12 TestKernelOfDebian13
package kernel

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestOverlay joins m1, with the kernel's WireGuard, and m2, with clusterd-tunnel. The containers
// east and near run on m1, and west on m2. It cuts m2's power, so it is the last test.
func TestOverlay(t *testing.T) {
	run(t, "m1", "clusterctl submit "+write(t, "shop.network", "[Network]\nDriver=overlay"))
	member := func(machine, name string) {
		start(t, machine, name, "Network=shop.network\nVolume=/usr/local/bin/peer:/peer:ro\nExec=/peer serve "+name)
		await(t, machine, "nsrun exec "+name+" /peer tcp 127.0.0.1 1 && echo listens", "listens")
	}
	// The machines share a kernel. It has no WireGuard while m2 makes its tunnel, and m2 keeps that one.
	unblock := blockModule(t, "wireguard")
	member("m2", "west")
	unblock()
	member("m1", "east")
	member("m1", "near")
	await(t, "m1", "nsrun exec east /peer tcp west 1 && echo reached", "reached")
	await(t, "m2", "nsrun exec west /peer tcp near 1 && echo reached", "reached")

	t.Run("each machine has its kind of tunnel", testTunnelKinds)
	t.Run("calls by name", func(t *testing.T) {
		reaches(t, "m1", "east", "west")
		reaches(t, "m2", "west", "east")
	})
	t.Run("a large transfer", func(t *testing.T) { call(t, "m1", "east", "tcp", "west", 16<<20) })
	t.Run("network check", func(t *testing.T) {
		got := run(t, "m1", "clusterctl network check shop --no-legend --fields from,to,mtu,result | sort | xargs")
		if want := "m1 m2 1440 ok m2 m1 1440 ok"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
	t.Run("calls on one machine", testOneMachine)
	t.Run("a call without instances is refused", testRefusal)
	t.Run("a connection to a lost instance is reset", testReset)
}

func testTunnelKinds(t *testing.T) {
	const kinds = `echo $(ip -o link show type wireguard | wc -l) $(ip -o link show type tun | wc -l) $(systemctl is-active clusterd-tunnel)`
	for machine, want := range map[string]string{"m1": "1 0 inactive", "m2": "0 1 active"} {
		if got := run(t, machine, kinds); got != want {
			t.Errorf("%s: WireGuard links, TUN links and the state of clusterd-tunnel are %q, want %q", machine, got, want)
		}
	}
}

// testOneMachine: with br_netfilter, packets within a bridge pass the rules for routed ones, too.
func testOneMachine(t *testing.T) {
	const setting = "cat /proc/sys/net/bridge/bridge-nf-call-iptables"
	if _, code := try(t, "m1", setting); code == 0 {
		t.Fatal("br_netfilter is loaded already")
	}
	reaches(t, "m1", "east", "near")
	reaches(t, "m1", "east", "east")
	if out, err := exec.Command("modprobe", "br_netfilter").CombinedOutput(); err != nil {
		t.Fatalf("load br_netfilter: %v: %s", err, out)
	}
	if got := run(t, "m1", setting); got != "1" {
		t.Fatalf("%s: %s", setting, got)
	}
	t.Log("with br_netfilter")
	reaches(t, "m1", "east", "near")
	reaches(t, "m1", "east", "east")
	reaches(t, "m1", "east", "west")
}

func testRefusal(t *testing.T) {
	run(t, "m1", "clusterctl stop near")
	for _, network := range []string{"tcp", "udp"} {
		// An answer of the name server would have "lookup" in it.
		for machine, from := range map[string]string{"m1": "east", "m2": "west"} {
			out, _ := try(t, machine, "nsrun exec "+from+" /peer "+network+" near 1")
			if !strings.Contains(out, "connection refused") || strings.Contains(out, "lookup") {
				t.Errorf("from %s over %s: %s", from, network, out)
			}
		}
	}
}

func testReset(t *testing.T) {
	run(t, "m1", "nsrun exec east /peer hold west >/srv/held 2>&1 &")
	await(t, "m1", "cat /srv/held", "west\n.")
	if err := machines.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	await(t, "m1", "cat /srv/held", "connection reset by peer")
}

// reaches calls a container by its name over TCP and UDP. The datagram needs several fragments.
func reaches(t *testing.T, machine, from, to string) {
	t.Helper()
	call(t, machine, from, "tcp", to, 100_000)
	call(t, machine, from, "udp", to, 4000)
}

func call(t *testing.T, machine, from, network, to string, sizeBytes int) {
	t.Helper()
	if out, _ := try(t, machine, fmt.Sprintf("nsrun exec %s /peer %s %s %d", from, network, to, sizeBytes)); out != to {
		t.Errorf("%s sends %d bytes to %s over %s: %s", from, sizeBytes, to, network, out)
	}
}

// blockModule keeps the kernel from loading a module on demand.
func blockModule(t *testing.T, name string) (unblock func()) {
	t.Helper()
	path := "/etc/modprobe.d/block-" + name + ".conf"
	if err := os.WriteFile(path, []byte("install "+name+" /bin/false\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}
