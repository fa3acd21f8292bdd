package server

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// withOpenGrant has the volume rows on beta and its standby on gamma. Neither has a lease.
func withOpenGrant(t *testing.T, runsOn bool) *rig {
	r := newRig(t)
	for id, name := range map[registry.MachineID]string{machineB: "beta", machineC: "gamma"} {
		r.put(registry.MachineKey(id), &registry.Machine{Hostname: name})
	}
	standbys := []string{string(machineC)}
	d := &registry.Dataset{Volumes: []string{"rows"}, Copies: 2, Primary: string(machineB), Standbys: standbys,
		Grant: &registry.StandbyGrant{Primary: string(machineB), Grantors: standbys, Closers: standbys, Open: true, RunsOn: runsOn}}
	r.write(d.Puts("rows")...)
	return r
}

func TestAVolumeOnAGrantCanBePromoted(t *testing.T) {
	for _, runsOn := range []bool{false, true} {
		r := withOpenGrant(t, runsOn)
		r.alive(machineC)
		err := api.PromoteVolumeCall.At("rows").Send(r.ctx, r.client, api.None{})
		must(t, r.cache.Fresh(r.ctx))
		asked := registry.Lookup[registry.Dataset](r.cache.View(), registry.DatasetKey("rows")).GetAcceptLoss()
		if asked != runsOn || (err == nil) != runsOn {
			t.Errorf("on a grant: %t; the leader is asked: %t, %v", runsOn, asked, err)
		}
	}
}

func TestRemovalOfAPrimaryThatMayRunNeedsAConfirmation(t *testing.T) {
	r := withOpenGrant(t, false)
	for _, name := range []registry.MachineID{"beta", "gamma"} {
		if _, err := r.client.RemoveMachine(r.ctx, name, false); err == nil || !strings.HasSuffix(err.Error(), "confirm-dead "+string(name)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	r.put(registry.AwayKey(machineB), &registry.Away{Shutdown: true, ConfirmedBy: "ann"})
	for _, name := range []registry.MachineID{"beta", "gamma"} {
		_, err := r.client.RemoveMachine(r.ctx, name, false)
		must(t, err)
	}
	r = withOpenGrant(t, false)
	_, err := r.client.RemoveMachine(r.ctx, "beta", true)
	must(t, err)
}
