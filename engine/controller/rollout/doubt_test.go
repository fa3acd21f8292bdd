package rollout

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// hearsay is what gossip says of all machines.
type hearsay struct {
	liveness state.Liveness
	answers  bool
}

func (h hearsay) Liveness(registry.MachineID) state.Liveness { return h.liveness }
func (hearsay) Unheard(registry.MachineID) time.Time         { return time.Time{} }
func (h hearsay) Confirm(registry.MachineID, time.Time) bool { return h.answers }

func TestWatchEndsWithAnAnswer(t *testing.T) {
	const settle = 10 * time.Second
	for _, row := range []struct {
		name    string
		gossip  hearsay
		overdue time.Duration
		ends    bool
	}{
		{"its machine answers", hearsay{state.Alive, true}, 0, true},
		{"it doesn't", hearsay{state.Alive, false}, 0, false},
		{"it became suspect after the copy was judged", hearsay{state.Suspect, false}, 0, false},
		{"only the pings are lost", hearsay{state.Alive, false}, confirmMax, true},
		{"gossip has no address to ping", hearsay{state.Unknown, false}, 0, true},
	} {
		now := time.Unix(1000, 0)
		ro := &Controller{State: &state.State{Machines: &state.Machines{Gossip: row.gossip}}}
		g := &group{instances: []unitInstance{{"web@1.service", "m1"}, {"web@2.service", "m2"}}}
		g.Settle = settle
		g.Instances = []rolling.Instance{{New: true, State: rolling.Healthy, Since: now.Add(-settle - row.overdue)}, {State: rolling.Healthy}}
		ro.extendWatch(g, now)
		if ends := now.Sub(g.Instances[0].Since) >= settle; ends != row.ends {
			t.Errorf("%s: the watch ends: %v, want %v", row.name, ends, row.ends)
		}
	}
}
