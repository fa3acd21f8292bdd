package server

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// TestOlderLeader: clients don't wait for a rollout to settle that the leader, an
// older clusterd, knows nothing of.
func TestOlderLeader(t *testing.T) {
	r := newRig(t)
	r.put(registry.UnitKey(web), &registry.Unit{
		File: "2", Target: registry.Target_LAUNCHED, Generation: 5,
		Rollout: &registry.Rollout{Generation: 5, Before: &registry.UnitVersion{File: "1"}},
	})
	for _, tt := range []struct {
		name   string
		leader *registry.Leader
		want   bool
	}{
		{"between two leaders", nil, true},
		{"an older one", &registry.Leader{Machine: string(machineA)}, false},
		{"one that ends rollouts", &registry.Leader{Machine: string(machineA), Rollouts: true}, true},
	} {
		if tt.leader != nil {
			r.put(registry.LeaderKey, tt.leader)
		}
		u, err := r.client.Unit(r.ctx, web)
		if err != nil || (u.Rollout != nil) != tt.want {
			t.Errorf("%s: the rollout is %v, %v; want it told: %v", tt.name, u.Rollout, err, tt.want)
		}
	}
}

func upgradedControl() *registry.Machine {
	return &registry.Machine{Hostname: "alpha", Gate: "127.0.0.1:7422", Software: "2", OverlaySoftware: "2"}
}

// An older leader would keep all members of an overlay network on one machine, without addresses.
func TestOverlayNeedsANewLeader(t *testing.T) {
	text := []byte("[Network]\nDriver=overlay\n")
	h := unit.HashOf(text)
	for _, overlays := range []bool{false, true} {
		r := newRig(t)
		r.put(registry.MachineKey(machineA), upgradedControl())
		r.put(registry.LeaderKey, &registry.Leader{Machine: string(machineA), Overlays: overlays})
		change := api.Change{Name: "shop-network.service", File: h, Target: api.TargetLaunched}
		_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{h: text}, Changes: []api.Change{change}})
		if (err == nil) != overlays || err != nil && api.IDOf(err) != api.OlderClusterd {
			t.Errorf("a leader with overlay networks: %v; got %v", overlays, err)
		}
		if u, _ := r.client.Unit(r.ctx, change.Name); overlays && !u.Overlay {
			t.Errorf("the unit is not shown as an overlay network: %+v", u)
		}
	}
}

// Any control machine may be the next leader.
func TestOverlayNeedsNewControlMachines(t *testing.T) {
	text := []byte("[Network]\nDriver=overlay\n")
	h := unit.HashOf(text)
	for _, gate := range []string{"10.0.0.9:7421", ""} {
		r := newRig(t)
		r.put(registry.MachineKey(machineA), upgradedControl())
		r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "old", Gate: gate, Software: "1"})
		_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{h: text}, Changes: []api.Change{{Name: "shop-network.service", File: h, Target: api.TargetLaunched}}})
		if (err == nil) != (gate == "") || err != nil && api.IDOf(err) != api.OlderClusterd {
			t.Errorf("an older machine with the gate %q: got %v", gate, err)
		}
	}
}
