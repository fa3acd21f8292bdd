package gossip

import (
	"bytes"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// A machine that answers between two outages is dead only after a whole silence.
func TestAnAnswerPutsOffTheVerdict(t *testing.T) {
	control, told := start(t, "m0")
	other, _ := start(t, "m1")
	control.mu.Lock()
	control.config.Silence = time.Hour
	control.mu.Unlock()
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
	eventually(t, "its silence is over", func() bool { return control.Unheard("m1").IsZero() })
	must(t, back.Stop())
	entry := func(look func(*heard) bool) bool {
		control.mu.Lock()
		defer control.mu.Unlock()
		return look(control.states["m1"])
	}
	eventually(t, "memberlist has given it up", func() bool { return entry(func(h *heard) bool { return !h.alive }) })
	if state := control.State("m1"); state != Suspect {
		t.Errorf("soon after an answer it is %v", state)
	}
	eventually(t, "its death is reported, an hour after its last answer", func() bool {
		entry(func(h *heard) bool { h.answered = time.Now().Add(-time.Hour); return true })
		told.mu.Lock()
		defer told.mu.Unlock()
		return strings.HasSuffix(strings.Join(told.states["m1"], " "), "suspect dead")
	})
}
