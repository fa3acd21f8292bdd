package netprobe

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Overlay is a cluster of three machines with two overlay networks. Each has a client on m1, and
// a unit with the alias db on m2. shop also has four web servers.
type Overlay struct {
	*cluster.Cluster
	Dir string
}

// Member is a container on a network, with testdata/caller. more begins in [Container].
func Member(network, command, more string) string {
	return fmt.Sprintf("[Service]\nRestart=always\n[Container]\nImage=busybox\nNetwork=%s\n"+
		"Volume=/var/lib/caller:/caller:ro\nRunInit=yes\nExec=%s\n%s", network, command, more)
}

// OverlayNetwork is the unit file of an overlay network.
const OverlayNetwork = "[Network]\nDriver=overlay\n"

// Call makes one call from a client on m1, and returns the answer or the error.
func (o Overlay) Call(client, protocol, host string) string {
	o.Helper()
	out, _ := o.On("m1", cluster.InContainer(client, "/caller", protocol, host)...)
	return out
}

// Reaches waits until TCP and UDP calls of a client on m1 are answered by a unit.
func (o Overlay) Reaches(client, host, unit string) {
	o.Helper()
	for _, protocol := range []string{"tcp", "udp"} {
		o.Eventually(fmt.Sprintf("%s reaches %s as %s by %s", client, unit, host, protocol), 2*cluster.Soon, func() (string, bool) {
			answer := o.Call(client, protocol, host)
			return answer, strings.HasPrefix(answer, unit+" ")
		})
	}
}

// AddressOf returns the address of a unit's container.
func (o Overlay) AddressOf(unit string) string {
	o.Helper()
	machine := o.Active(unit)[unit+".service"].Hostname
	return o.Must(machine, cluster.InContainer(unit, "sh", "-c", `ip -o -4 address show eth0 | awk -F'[ /]+' '{print $4}'`)...)
}

// Background runs testdata/caller in the client's container, as a unit of m1.
func (o Overlay) Background(unit string, args ...string) {
	o.Helper()
	o.Must("m1", append([]string{"systemd-run", "--unit=" + unit},
		cluster.InContainer("client", append([]string{"/caller"}, args...)...)...)...)
}

// Traces lists what overlay networks have on a machine.
const Traces = `systemctl is-active clusterd-overlay.service clusterd-tunnel.service | grep -vx inactive
ip -o link | grep -oE 'clusterd-wg|nso-[0-9a-f]+'; ip route | grep '10\.48\.'; nft list tables | grep clusterd; true`

// FailsNoCall runs do while a program that has resolved a name once keeps calling it.
func (o Overlay) FailsNoCall(name string, do func()) {
	o.Helper()
	unit := "load-" + filepath.Base(o.Name())
	o.Background(unit, "load", name)
	defer o.Must("m1", "systemctl", "stop", unit)
	progress := func() {
		before := strings.Count(o.Journal("m1", unit), "answered:")
		o.Eventually("calls are answered", cluster.Soon, func() (string, bool) {
			seen := o.Journal("m1", unit)
			return seen, strings.Count(seen, "answered:") > before
		})
	}
	progress()
	do()
	progress()
	if seen := o.Journal("m1", unit); strings.Contains(seen, "failed:") {
		o.Errorf("calls have failed:\n%s", seen)
	}
}

// ForbidClearText captures the lab's packets until the test ends. The test fails if one has a
// secret in it or an address of an overlay network, or if none was the tunnel's. A packet from
// the lab's own address is exempt: tests send those as a neighbour would.
func ForbidClearText(c *cluster.Cluster, secrets ...string) {
	c.Helper()
	const tunnelPort = 7425
	const findingsMax = 10
	overlays := netip.MustParsePrefix("10.48.0.0/12")
	neighbour := netip.MustParseAddr("10.77.0.1")
	var tunnelled int
	var findings []string
	ctx, stop := context.WithCancel(context.Background())
	wait, err := c.Lab.Capture(ctx, func(p []byte) {
		if len(p) < 28 {
			return
		}
		from := netip.AddrFrom4([4]byte(p[12:]))
		to := netip.AddrFrom4([4]byte(p[16:]))
		if p[9] == syscall.IPPROTO_UDP && binary.BigEndian.Uint16(p[22:]) == tunnelPort {
			tunnelled++
		}
		if from == neighbour {
			return
		}
		clear := overlays.Contains(from) || overlays.Contains(to)
		for _, secret := range secrets {
			clear = clear || bytes.Contains(p, []byte(secret))
		}
		if clear && len(findings) < findingsMax {
			findings = append(findings, fmt.Sprintf("%s to %s: %q\n", from, to, p[:min(len(p), 200)]))
		}
	})
	if err != nil {
		stop()
		c.Fatal(err)
	}
	c.Cleanup(func() {
		stop()
		missed, err := wait()
		c.Logf("the capture saw %d packets of the tunnel, and missed %d packets", tunnelled, missed)
		isIncomplete := err != nil || tunnelled == 0 || missed > 0
		if isIncomplete || len(findings) > 0 {
			c.Errorf("want a whole capture with packets of the tunnel, and none in clear text: %v\n%s", err, findings)
		}
	})
}
