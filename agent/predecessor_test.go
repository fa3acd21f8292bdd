package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// A clone must not start a fenced unit while the original, which is cut off, may still run it.
func TestBootAtAnotherAddressWaitsForTheFence(t *testing.T) {
	const same, other = "10.0.0.1", "10.0.0.2"
	for _, tt := range []struct {
		name, address, fencing string
		away                   *registry.Away
		waits                  time.Duration
		confirmed              bool
	}{
		{name: "a power cut", address: same, fencing: "manual"},
		{name: "a shutdown", address: other, fencing: "manual", away: &registry.Away{Shutdown: true}},
		{name: "nothing is fenced", address: other, fencing: "none"},
		{name: "the original fences itself", address: other, fencing: "lease", waits: 12 * time.Second},
		{name: "its clusterd was stopped", address: other, fencing: "lease", away: &registry.Away{}, waits: time.Hour + 12*time.Second},
		{name: "it never fences itself", address: other, fencing: "manual", waits: 2 * time.Hour, confirmed: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.fences()
				w.put(registry.MachineKey(me), &registry.Machine{Hostname: "m1", Address: tt.address})
				if tt.away != nil {
					w.put(registry.AwayKey(me), tt.away)
				}
				w.assign("db.service", "db\n[X-Cluster]\nFencing="+tt.fencing, registry.Target_LAUNCHED, 1)
				startsWithin := func(d time.Duration) bool {
					time.Sleep(d) // on the bubble's clock
					return strings.Contains(w.manager.took(), "start db.service")
				}
				w.start()
				if tt.waits > 0 && startsWithin(tt.waits) {
					t.Errorf("the unit starts within %v", tt.waits)
				}
				if tt.confirmed {
					w.put(registry.AwayKey(me), &registry.Away{Shutdown: true, ConfirmedBy: "root"})
				}
				if !startsWithin(6 * time.Second) {
					t.Error("the unit does not start afterwards")
				}
				_ = w.stop()
			})
		})
	}
}
