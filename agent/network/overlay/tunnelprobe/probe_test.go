package tunnelprobe

import (
	"bytes"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/network/overlay"
)

// Package overlayd tests the probes between machines.

func FuzzDecode(f *testing.F) {
	f.Add(message{kind: inService, answer: true, yes: true, id: 7, address: [4]byte{10, 48, 1, 2}}.encode())
	f.Add(append(message{kind: echo}.encode(), 0, 0))
	f.Add([]byte{version, byte(echo)})
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, ok := decode(data); ok && !bytes.HasPrefix(data, m.encode()) {
			t.Fatalf("%x is read as %x", data, m.encode())
		}
	})
}

func TestSearchFindsTheLargestSize(t *testing.T) {
	for _, top := range []int{MTUMin, 1420, 1440, 8940} {
		for limit := MTUMin; limit <= top; limit++ {
			want := limit / MTUStep * MTUStep
			if limit == top {
				want = top
			}
			if got, _ := search(top, func(size int) (bool, error) { return size <= limit, nil }); got != want {
				t.Fatalf("link %d, path %d: found %d, want %d", top, limit, got, want)
			}
		}
	}
}

func TestOnlyGatewaysGetAnswers(t *testing.T) {
	const tunnel, bridge = 5, 6
	own, peer, container := netip.MustParseAddr("10.48.1.1"), netip.MustParseAddr("10.48.2.1"), netip.MustParseAddr("10.48.2.9")
	c := callers{own: own, peers: map[netip.Addr]bool{peer: true}, link: tunnel}
	if !c.allow(own, bridge) || !c.allow(peer, tunnel) {
		t.Error("a gateway gets no answer")
	}
	if c.allow(peer, bridge) || c.allow(container, tunnel) {
		t.Error("a container gets an answer")
	}
}

func TestPathsAreExplained(t *testing.T) {
	now, silence := time.Now(), os.ErrDeadlineExceeded
	m2 := overlay.Peer{Hostname: "m2", Key: "k", Endpoint: netip.MustParseAddrPort("192.0.2.2:7425")}
	shaken := func(ago time.Duration) Status { return Status{Handshakes: map[string]time.Time{"k": now.Add(-ago)}} }
	for _, c := range []struct {
		outcome      outcome
		status       Status
		problem, fix string
	}{
		{outcome{peer: m2, linkMTU: 1440, Measurement: Measurement{1, 1440}}, Status{}, "", ""},
		{outcome{peer: m2, linkMTU: 1440, Measurement: Measurement{1, 1328}}, Status{}, "1500 bytes, but the path to m2 carries only about 1388", "mtu 1388"},
		{outcome{peer: m2, err: silence}, Status{}, "no handshake with m2 at 192.0.2.2:7425", "ufw allow 7425/udp"},
		{outcome{peer: m2, err: silence}, shaken(time.Hour), "no handshake", "--add-port=7425/udp"},
		{outcome{peer: m2, err: silence}, shaken(time.Minute), "drops packets from clusterd-wg", "ufw allow in on clusterd-wg"},
		{outcome{peer: m2, err: unix.ECONNREFUSED}, shaken(0), "the tunnel works", "status clusterd-overlay on m2"},
		{outcome{peer: m2, err: silence}, Status{Problems: []string{"port taken; free it"}}, "port taken", "free it"},
		{outcome{peer: m2, err: silence, cutShort: true}, Status{}, "ended before", "again"},
		{outcome{peer: overlay.Peer{Hostname: "m2", Lost: true}, err: silence}, Status{}, "m2 is down", "start it"},
		{outcome{peer: overlay.Peer{Hostname: "m2"}, err: silence}, Status{}, "not reported a key", "journalctl"},
	} {
		p := c.outcome.path(c.status, now)
		if !strings.Contains(p.Problem, c.problem) || !strings.Contains(p.Fix, c.fix) || (p.Problem == "") != (c.problem == "") {
			t.Errorf("got %q and %q, want %q and %q", p.Problem, p.Fix, c.problem, c.fix)
		}
	}
}
