package functional

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"syscall"
)

// forbidClearText captures the lab's packets until the test ends. The test fails if one has a
// secret in it or an address of an overlay network, or if none was the tunnel's. A packet from
// the lab's own address is exempt: tests send those as a neighbour would.
func (c *cluster) forbidClearText(secrets ...string) {
	c.Helper()
	const tunnelPort, findingsMax = 7425, 10
	overlays, neighbour := netip.MustParsePrefix("10.48.0.0/12"), netip.MustParseAddr("10.77.0.1")
	var tunnelled int
	var findings []string
	ctx, stop := context.WithCancel(context.Background())
	wait, err := c.lab.Capture(ctx, func(p []byte) {
		if len(p) < 28 {
			return
		}
		from, to := netip.AddrFrom4([4]byte(p[12:])), netip.AddrFrom4([4]byte(p[16:]))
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
		if err != nil || tunnelled == 0 || missed > 0 || len(findings) > 0 {
			c.Errorf("want a whole capture with packets of the tunnel, and none in clear text: %v\n%s", err, findings)
		}
	})
}
