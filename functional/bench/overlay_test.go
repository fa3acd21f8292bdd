package bench

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkOverlay measures an overlay network beside bare tunnels of the same kind, and beside a
// bridge network. The sides of a ratio take turns.
func BenchmarkOverlay(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: benchName(), Machines: 2})
	c.NeedsProgram("wg")
	c.InstallCaller()
	const serve, health = "/caller serve %N", "HealthCmd=[\"/caller\",\"check\",\"/tmp/sick\"]\nHealthInterval=1s\nHealthRetries=1\n"
	c.Ctl("apply", "--yes", "--set", "overlay", c.DirWith(map[string]string{
		"shop.network":       netprobe.OverlayNetwork,
		"client.container":   netprobe.Member("shop.network", "sleep infinity", cluster.Pinned("m1")),
		"near.container":     netprobe.Member("shop.network", serve, cluster.Pinned("m1")),
		"far.container":      netprobe.Member("shop.network", serve, cluster.Pinned("m2")),
		"checked.container":  netprobe.Member("shop.network", serve, health+cluster.Pinned("m2")),
		"local.network":      "[Network]\n",
		"customer.container": netprobe.Member("local.network", "sleep infinity", cluster.Pinned("m1")),
		"beside.container":   netprobe.Member("local.network", serve, cluster.Pinned("m1")),
	}))
	o := netprobe.Overlay{Cluster: c}
	o.Reaches("client", "far", "far")
	t := newTable("\toverlay\tfloor\tratio\tgoal")
	resting := tunnelMemory(o, 15)
	client := func(host string) []string { return cluster.InContainer("client", "/caller", "MODE", host) }
	compareNetworks(o, t, "two machines", client("far"), machineFloor(o), bridgedFloor(o))
	loaded := time.Now()
	compareNetworks(o, t, "one machine", client("near"),
		overlayFloor{"bridge network", cluster.InContainer("customer", "/caller", "MODE", "systemd-beside"), 0.9, 0})
	compareStarts(o, t)
	t.row("health change, until the caller follows\t%s\t\t\t≤ 100 ms", ms(healthDelay(o)))
	cluster.Pause(c, time.Until(loaded.Add(time.Minute)))
	t.row("userspace tunnel's memory at rest\t%s\t\t\t≤ 15 MiB", resting)
	t.row("the same, a minute after load\t%s\t\t\t≤ 40 MiB", tunnelMemory(o, 40))
	t.print(b)
	b.ReportMetric(0, "ns/op")
}

// tunnelMemory checks and returns the resident memory of m2's userspace tunnel.
func tunnelMemory(o netprobe.Overlay, mostMiB float64) string {
	pid := o.Show("m2", "clusterd-tunnel", "MainPID")["MainPID"]
	if pid == "0" {
		return "the kernel has WireGuard"
	}
	var kib float64
	_, err := fmt.Sscan(o.Must("m2", "awk", "/^VmRSS/ { print $2 }", "/proc/"+pid+"/status"), &kib)
	o.Check(err)
	goal.AtMost(o, "the tunnel's memory, MiB", kib/1024, mostMiB)
	return fmt.Sprintf("%.1f MiB", kib/1024)
}

// bareTunnel joins the two machines by another tunnel, whose link has no address yet.
func bareTunnel(o netprobe.Overlay, link string, port int) {
	keys := map[string]string{}
	for _, m := range []string{"m1", "m2"} {
		keys[m] = o.Script(m, fmt.Sprintf(`ip link add %[1]s type wireguard 2>/dev/null || systemd-run -q clusterd-tunnel %[1]s %[2]d
			umask 077; wg genkey | tee /run/%[1]s.key | wg pubkey`, link, port))
	}
	for m, other := range map[string]string{"m1": "m2", "m2": "m1"} {
		o.Eventually(link+" is set up on "+m, cluster.Soon, func() (string, bool) {
			out, code := o.On(m, "sh", "-euc", fmt.Sprintf(`wg set %[1]s private-key /run/%[1]s.key listen-port %[2]d peer %[3]s endpoint %[4]s:%[2]d allowed-ips 192.0.2.0/24
				ip link set %[1]s mtu $(cat /sys/class/net/clusterd-wg/mtu) up`, link, port, keys[other], o.MachineCalled(other).Address))
			return out, code == 0
		})
	}
}

// overlayFloor is a command with the word MODE that an overlay network is compared with, and the goals for the ratios.
type overlayFloor struct {
	name             string
	command          []string
	bulkMin, echoMax float64 // 0: none
}

// machineFloor is a bare tunnel from machine to machine.
func machineFloor(o netprobe.Overlay) overlayFloor {
	bareTunnel(o, "bare0", 7525)
	o.Script("m1", "ip address add 192.0.2.1/24 dev bare0")
	o.Script("m2", "ip address add 192.0.2.2/24 dev bare0")
	return overlayFloor{"bare tunnel", serveBare(o, "192.0.2.2", "/var/lib/caller"), 0.9, 1.1}
}

// bridgedFloor is a bare tunnel with a bridge and a container's network namespace at each end. The
// tunnel's link and the bridge are in a namespace of their own, so that none of the machine's rules apply.
func bridgedFloor(o netprobe.Overlay) overlayFloor {
	bareTunnel(o, "bare1", 7526)
	for m, base := range map[string]int{"m1": 64, "m2": 128} {
		o.Script(m, fmt.Sprintf(`set -e; gateway=192.0.2.%d address=192.0.2.%d mtu=$(cat /sys/class/net/bare1/mtu)
			ip netns add router; ip netns add end; ip link set bare1 netns router
			ip netns exec router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
			ip -n router link add bridge0 up type bridge
			ip -n router link add port0 mtu $mtu master bridge0 up type veth peer eth0 mtu $mtu netns end
			ip -n router address add $gateway/26 dev bridge0
			ip -n router link set bare1 up; ip -n router route add 192.0.2.0/24 dev bare1
			ip -n end address add $address/26 dev eth0
			ip -n end link set eth0 up; ip -n end route add default via $gateway`, base+1, base+2))
	}
	return overlayFloor{"bare tunnel between bridges", serveBare(o, "192.0.2.130", "nsenter", "--net=/run/netns/end", "/var/lib/caller"), 0.9, 1.1}
}

// serveBare has caller serve on m2, and returns the command by which m1 calls it at address.
func serveBare(o netprobe.Overlay, address string, caller ...string) []string {
	o.Must("m2", slices.Concat([]string{"systemd-run"}, caller, []string{"serve", "bare"})...)
	o.Eventually("a bare tunnel carries a call to "+address, cluster.Soon, func() (string, bool) {
		out, code := o.On("m1", slices.Concat(caller, []string{"tcp", address})...)
		return out, code == 0
	})
	return slices.Concat(caller, []string{"MODE", address})
}

// compareNetworks adds rows for the throughput and the round trip of ours beside each floor. A ratio is the
// median of the rounds' ratios, with their quartiles.
func compareNetworks(o netprobe.Overlay, t *table, what string, ours []string, floors ...overlayFloor) {
	commands := [][]string{ours}
	for _, f := range floors {
		commands = append(commands, f.command)
	}
	ratio := func(a, b []float64) (float64, string) {
		all := make([]float64, len(a))
		for i := range all {
			all[i] = a[i] / b[i]
		}
		slices.Sort(all)
		return middle(all), fmt.Sprintf("%.2f (%.2f to %.2f)", middle(all), all[len(all)/4], all[len(all)*3/4])
	}
	median := func(values []float64) float64 { return middle(slices.Clone(values)) } // the rounds keep their order
	bulk := rounds(o, 15, "bulk", commands)
	echo := rounds(o, 33, "echo", commands)
	for i, f := range floors {
		stream, streamText := ratio(bulk[0], bulk[i+1])
		goal.AtLeast(o, what+": one TCP stream, ratio to the "+f.name, stream, f.bulkMin)
		t.row("%s, %s: one TCP stream\t%.2f Gbit/s\t%.2f Gbit/s\t%s\t≥ %g", what, f.name, median(bulk[0])*8/1e9, median(bulk[i+1])*8/1e9, streamText, f.bulkMin)
		trip, tripText := ratio(echo[0], echo[i+1])
		tripGoal := "-"
		if f.echoMax > 0 {
			goal.AtMost(o, what+": round trip, ratio to the "+f.name, trip, f.echoMax)
			tripGoal = fmt.Sprint("≤ ", f.echoMax)
		}
		t.row("%s, %s: round trip\t%.3f ms\t%.3f ms\t%s\t%s", what, f.name, median(echo[0])/1e6, median(echo[i+1])/1e6, tripText, tripGoal)
	}
}

// rounds returns each command's results. In each round all commands run once, and another one goes first.
func rounds(o netprobe.Overlay, rounds int, mode string, commands [][]string) [][]float64 {
	results := make([][]float64, len(commands))
	for round := range rounds {
		for turn := range commands {
			i := (round + turn) % len(commands)
			out := o.Must("m1", strings.Fields(strings.Replace(strings.Join(commands[i], " "), "MODE", mode, 1)+" 256")...)
			value, err := strconv.ParseFloat(out, 64)
			if err != nil {
				o.Fatal(err)
			}
			results[i] = append(results[i], value)
		}
	}
	return results
}

func compareStarts(o netprobe.Overlay, t *table) {
	times := microseconds(o.Cluster, o.Script("m1", stopwatch+`for i in {1..41}; do for network in shop local; do
		timed nsrun run --rm --network $network.network busybox true; done; done`))
	var ours, floor []time.Duration
	for i := 0; i < len(times); i += 2 {
		ours, floor = append(ours, times[i]), append(floor, times[i+1])
	}
	ratio := middle(ratios(ours, floor))
	goal.AtMost(o, "a container's start, ratio to a bridge network", ratio, 1.1)
	t.row("a container's start\t%s\t%s\t%.2f\t≤ 1.1", ms(middle(ours)), ms(middle(floor)), ratio)
}

// healthDelay is the median time from a check on m2 with another result, until calls on m1 follow it.
// Lab machines share one clock.
func healthDelay(o netprobe.Overlay) time.Duration {
	const turns = 20
	o.Reaches("client", "checked", "checked")
	o.Background("turns", "turns", "checked")
	defer o.Must("m1", "systemctl", "stop", "turns")
	for i := range turns {
		o.Must("m2", cluster.InContainer("checked", []string{"touch", "rm"}[i%2], "/tmp/sick")...)
		cluster.Pause(o.Cluster, 1500*time.Millisecond) // a poll would take the processors that are being measured
	}
	const changes = ` | awk -v last=true '$2 ~ /^(true|false)$/ && $2 != last { print $1; last = $2 }'`
	checked := microseconds(o.Cluster, o.Script("m2",
		strings.Join(cluster.InContainer("checked", "cat", "/tmp/sick.log"), " ")+changes))
	followed := microseconds(o.Cluster, o.Script("m1", "journalctl -o cat -u turns"+changes))
	if len(checked) != turns || len(followed) != turns {
		o.Fatalf("want %d changes; the check has %d, and the caller %d", turns, len(checked), len(followed))
	}
	for i := range followed {
		followed[i] -= checked[i]
	}
	return middle(followed)
}
