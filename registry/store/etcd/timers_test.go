package etcd

import (
	"log/slog"
	"testing"
	"time"
)

// TestSlowHeartbeatsKeepTheElectionTimeout: leases, and members of earlier releases, count on that timeout.
func TestSlowHeartbeatsKeepTheElectionTimeout(t *testing.T) {
	for _, election := range []time.Duration{500 * time.Millisecond, DefaultElection, 50 * time.Second} {
		member := MemberConfig{Machine: "m1", Advertise: "127.0.0.1:7423", Listen: "127.0.0.1:7423", Election: election}
		member.Log = slog.New(slog.DiscardHandler)
		config, err := member.embedded()
		if err != nil {
			t.Fatal(err)
		}
		if err := config.Validate(); err != nil {
			t.Errorf("with a timeout of %v: %v", election, err)
		}
		heartbeat := time.Duration(config.TickMs) * time.Millisecond
		if ticks := config.ElectionTicks(); ticks != 5 || 5*heartbeat != election {
			t.Errorf("a timeout of %v became %d heartbeats of %v", election, ticks, heartbeat)
		}
	}
}
