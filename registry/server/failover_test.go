package server

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// A control machine that gets no answer from the registry leaves calls to the others,
// changes too. Its old view is better than nothing when nobody else answers.
func TestClientLeavesAMachineThatIsCutOff(t *testing.T) {
	t.Parallel() // it waits for a while
	cut, well := impatientRig(t), newRig(t)
	cut.mustSubmit(web, "", "old.service")
	well.mustSubmit(web, "", "new.service")
	client := well.dial(cut.socket+","+well.socket, nil)
	cut.store.Cut()
	started, err := client.Apply(well.ctx, api.Apply{Changes: []api.Change{{Name: "new.service", Target: api.TargetLaunched}}})
	if err != nil || len(started.Units) != 1 {
		t.Errorf("a change: %+v, %v", started, err)
	}
	client = well.dial(cut.socket+","+well.socket, nil)
	units, err := client.Units(well.ctx)
	if err != nil || units.Stale != 0 || len(units.Units) != 1 || units.Units[0].Name != "new.service" {
		t.Errorf("a list: %+v, %v", units, err)
	}
	client = well.dial(cut.socket+",unix:///nonexistent/clusterd.sock", nil)
	units, err = client.Units(well.ctx)
	if err != nil || units.Stale <= 0 || len(units.Units) != 1 || units.Units[0].Name != "old.service" {
		t.Errorf("nobody else: %+v, %v", units, err)
	}
}

// Other machines also don't forward calls to the one that is cut off.
func TestForwardLeavesAMachineThatIsCutOff(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { cancel(); running.Wait() }()
	cutOff, _, tcp := serve(t, ctx, &running, Config{Version: "test", Cluster: testCluster, Machine: machineC, Credentials: r.credentials(pki.Control, string(machineC))})
	store := mem.New(mem.Options{})
	store.Cut()
	if err := cutOff.SetControl(&Control{Store: store, Cache: registry.NewCache(store, CacheRanges(), slog.New(slog.DiscardHandler)),
		Authority: r.control.Authority, PeerAuthority: r.control.PeerAuthority, GossipKey: r.control.GossipKey, wait: r.control.wait}); err != nil {
		t.Fatal(err)
	}
	socket, dir := r.serveB(tcp)
	r.putOperator(dir)
	onB := r.dial(socket, nil)
	started, err := onB.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Target: api.TargetLaunched}}})
	if err != nil || len(started.Units) != 1 {
		t.Errorf("a change: %+v, %v", started, err)
	}
	if units, err := onB.Units(r.ctx); err != nil || units.Stale != 0 || len(units.Units) != 1 {
		t.Errorf("a list: %+v, %v", units, err)
	}
}
