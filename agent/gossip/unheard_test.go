package gossip

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestSilenceEndsAtTheFirstAnswer(t *testing.T) {
	control, _ := start(t, "m0")
	other, _ := start(t, "m1")
	control.Announce(&Control{Gate: "127.0.0.1:7422"})
	control.Peers([]string{other.Addr()})
	eventually(t, "they have met", func() bool { return control.State("m1") == Alive })
	control.Peers(nil) // or it would find m1 again
	if since := control.Unheard("m1"); !since.IsZero() {
		t.Errorf("one that is alive is unheard since %v", since)
	}
	port := int(netip.MustParseAddrPort(other.Addr()).Port())
	must(t, other.Stop())
	eventually(t, "m1 is dead", func() bool { return control.State("m1") == Dead })
	if since := control.Unheard("m1"); since.IsZero() || time.Since(since) < suspectedFor {
		t.Errorf("it is unheard since %v, want before its suspicion began", since)
	}
	back, err := New(Config{Name: "m1", Cluster: "c1", BindAddr: "127.0.0.1", Port: port, Key: bytes.Repeat([]byte{7}, 32), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer back.Stop()
	eventually(t, "its silence is over", func() bool { return control.Unheard("m1").IsZero() })
}

func TestLongLeaseIsListenedThrough(t *testing.T) {
	control, err := New(Config{Name: "m0", Cluster: "c1", BindAddr: "127.0.0.1", Key: bytes.Repeat([]byte{7}, 32), Lease: time.Minute, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	defer control.Stop()
	back, _ := start(t, "m1")
	since := time.Now().Add(-time.Minute)
	control.states["m1"] = &heard{unheard: since}
	control.listen("m1", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(back.Addr())), since)
	if since := control.Unheard("m1"); !since.IsZero() {
		t.Errorf("it answers after one lease, but is unheard since %v", since)
	}
}
