package functional

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkOverlay measures an overlay network beside a bare tunnel of the same kind, and beside a
// bridge network. The two sides of a ratio take turns.
func BenchmarkOverlay(b *testing.B) {
	c := ownCluster(b, lab.Options{Name: benchName(), Machines: 2})
	c.needsProgram("wg")
	c.installCaller()
	const serve, health = "/caller serve %N", "HealthCmd=[\"/caller\",\"check\",\"/tmp/sick\"]\nHealthInterval=1s\nHealthRetries=1\n"
	c.ctl("apply", "--yes", "--set", "overlay", c.dir(map[string]string{
		"shop.network":       overlayNetwork,
		"client.container":   member("shop.network", "sleep infinity", pinned("m1")),
		"near.container":     member("shop.network", serve, pinned("m1")),
		"far.container":      member("shop.network", serve, pinned("m2")),
		"checked.container":  member("shop.network", serve, health+pinned("m2")),
		"local.network":      "[Network]\n",
		"customer.container": member("local.network", "sleep infinity", pinned("m1")),
		"beside.container":   member("local.network", serve, pinned("m1")),
	}))
	o := overlay{cluster: c}
	o.reaches("client", "far", "far")
	t := newTable("\toverlay\tfloor\tratio\tgoal")
	resting := o.tunnelMemory()
	bare := o.bareTunnel()
	client := func(host string) []string { return inContainer("client", "/caller", "MODE", host) }
	o.compare(t, "two machines", client("far"), []string{"/var/lib/caller", "MODE", bare}, "≥ 0.9", "≤ 1.1")
	loaded := time.Now()
	o.compare(t, "one machine", client("near"), inContainer("customer", "/caller", "MODE", "systemd-beside"), "≥ 0.9", "-")
	o.compareStarts(t)
	t.row("health change, until the caller follows\t%s\t\t\t≤ 100 ms", ms(o.healthDelay()))
	pause(c, time.Until(loaded.Add(time.Minute)))
	t.row("userspace tunnel's memory at rest\t%s\t\t\t≤ 15 MiB", resting)
	t.row("the same, a minute after load\t%s\t\t\t≤ 40 MiB", o.tunnelMemory())
	t.print(b)
	b.ReportMetric(0, "ns/op")
}

// tunnelMemory is the resident memory of m2's userspace tunnel.
func (o overlay) tunnelMemory() string {
	return o.script("m2", `pid=$(systemctl show -P MainPID clusterd-tunnel)
		[ $pid = 0 ] && echo "the kernel has WireGuard" || awk '/^VmRSS/ { printf "%.1f MiB", $2/1024 }' /proc/$pid/status`)
}

// bareTunnel joins the two machines themselves by a second tunnel, and returns the address of a server at its far end.
func (o overlay) bareTunnel() string {
	keys := map[string]string{}
	for _, m := range []string{"m1", "m2"} {
		keys[m] = o.script(m, `ip link add bare0 type wireguard 2>/dev/null || systemd-run -q clusterd-tunnel bare0 7525
			umask 077; wg genkey | tee /run/bare.key | wg pubkey`)
	}
	for m, other := range map[string]string{"m1": "m2", "m2": "m1"} {
		o.eventually("the bare tunnel is set up on "+m, soon, func() (string, bool) {
			out, code := o.on(m, "sh", "-euc", fmt.Sprintf(`wg set bare0 private-key /run/bare.key listen-port 7525 peer %s endpoint %s:7525 allowed-ips 192.0.2.0/24
				ip address replace 192.0.2.%s/24 dev bare0; ip link set bare0 mtu $(cat /sys/class/net/clusterd-wg/mtu) up`, keys[other], o.machineCalled(other).Address, m[1:]))
			return out, code == 0
		})
	}
	o.must("m2", "systemd-run", "/var/lib/caller", "serve", "bare")
	o.eventually("the bare tunnel carries a call", soon, func() (string, bool) {
		out, code := o.on("m1", "/var/lib/caller", "tcp", "192.0.2.2")
		return out, code == 0
	})
	return "192.0.2.2"
}

// compare adds rows for the throughput and the round trip of two commands, which have the word MODE.
func (o overlay) compare(t *table, what string, ours, floor []string, goals ...string) {
	measure := func(mode string) (a, b, ratio float64) {
		var sides [2][]float64
		var ratios []float64
		for round := range 15 {
			for i, command := range [][]string{ours, floor} {
				out := o.must("m1", strings.Fields(strings.Replace(strings.Join(command, " "), "MODE", mode, 1)+" 256")...)
				value, err := strconv.ParseFloat(out, 64)
				if err != nil {
					o.Fatal(err)
				}
				sides[i] = append(sides[i], value)
			}
			ratios = append(ratios, sides[0][round]/sides[1][round])
		}
		return middle(sides[0]), middle(sides[1]), middle(ratios)
	}
	a, b, ratio := measure("bulk")
	t.row("%s: one TCP stream\t%.2f Gbit/s\t%.2f Gbit/s\t%.2f\t%s", what, a*8/1e9, b*8/1e9, ratio, goals[0])
	a, b, ratio = measure("echo")
	t.row("%s: round trip\t%.3f ms\t%.3f ms\t%.2f\t%s", what, a/1e6, b/1e6, ratio, goals[1])
}

func (o overlay) compareStarts(t *table) {
	times := o.microseconds(o.script("m1", stopwatch+`for i in {1..41}; do for network in shop local; do
		timed nsrun run --rm --network $network.network busybox true; done; done`))
	var ours, floor []time.Duration
	for i := 0; i < len(times); i += 2 {
		ours, floor = append(ours, times[i]), append(floor, times[i+1])
	}
	ratio := middle(ratios(ours, floor))
	t.row("a container's start\t%s\t%s\t%.2f\t≤ 1.1", ms(middle(ours)), ms(middle(floor)), ratio)
}

// healthDelay is the median time from a check on m2 with another result, until calls on m1 follow it.
// Lab machines share one clock.
func (o overlay) healthDelay() time.Duration {
	const turns = 20
	o.reaches("client", "checked", "checked")
	o.background("turns", "turns", "checked")
	defer o.must("m1", "systemctl", "stop", "turns")
	for i := range turns {
		o.must("m2", inContainer("checked", []string{"touch", "rm"}[i%2], "/tmp/sick")...)
		pause(o.cluster, 1500*time.Millisecond) // a poll would take the processors that are being measured
	}
	const changes = ` | awk -v last=true '$2 ~ /^(true|false)$/ && $2 != last { print $1; last = $2 }'`
	checked := o.microseconds(o.script("m2", strings.Join(inContainer("checked", "cat", "/tmp/sick.log"), " ")+changes))
	followed := o.microseconds(o.script("m1", "journalctl -o cat -u turns"+changes))
	if len(checked) != turns || len(followed) != turns {
		o.Fatalf("want %d changes; the check has %d, and the caller %d", turns, len(checked), len(followed))
	}
	for i := range followed {
		followed[i] -= checked[i]
	}
	return middle(followed)
}
