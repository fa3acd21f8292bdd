package server

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func TestRestorePlanWaitsForTheNewSiteToRegister(t *testing.T) {
	r := newRestoreRig(t, "running")
	must(t, r.cache.Fresh(r.ctx))
	beta := registry.Lookup[registry.Machine](r.cache.View(), registry.MachineKey(machineB))
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineA))}, registry.Op{Delete: registry.Single(registry.MachineKey(machineB))})
	must(t, r.cache.Fresh(r.ctx))
	registered := make(chan struct{})
	time.AfterFunc(100*time.Millisecond, func() {
		defer close(registered)
		r.put(registry.MachineKey(machineB), beta)
		r.alive(machineA)
	})
	r.wantRestorePlan(r.client, volumecalls.RestoreQuery{All: true}, "--set shop: rows=aa wal=bb")
	<-registered
}
