package advice

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// TestOpen asks a saved cluster everything that it can answer, and asks it for a change.
func TestOpen(t *testing.T) {
	src := []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nConflicts=b.service\n")
	hash := unit.HashOf(src)
	c := snapshot.Cluster{Header: snapshot.Header{ID: "c1", Taken: time.Now().Add(-48 * time.Hour), Revision: 20, AwayLimit: time.Hour}}
	put := func(key string, value registry.Message) {
		at := registry.Revision(len(c.Records) + 2)
		c.Records = append(c.Records, registry.Record{Key: key, Value: registry.Encode(value), Created: at, Modified: at})
	}
	put(registry.ClusterKey, &registry.Cluster{Id: "c1"})
	c.Records = append(c.Records, registry.Record{Key: registry.FileKey(hash), Value: src, Created: 2, Modified: 2})
	put(registry.UnitKey("a.service"), &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED})
	put(registry.AssignmentKey("m1", "a.service"), &registry.Assignment{File: string(hash), Target: registry.Target_LAUNCHED})
	for _, m := range []registry.MachineID{"m1", "m2", "m3", "m4"} {
		put(registry.MachineKey(m), version.Current.MarkMachine(&registry.Machine{Hostname: "host-" + string(m)}))
		if m != "m4" { // which was away for an hour less a minute when this was saved
			put(registry.AliveKey(m), &registry.Alive{Incarnation: "1"})
		}
	}
	put(registry.AwayKey("m4"), &registry.Away{SinceUnixMs: c.Taken.Add(-59 * time.Minute).UnixMilli()})

	ctx, cancel := context.WithCancel(t.Context())
	client, closed, err := Open(ctx, c)
	defer closed()
	defer cancel()
	if err != nil {
		t.Fatal(err)
	}
	p, err := client.Simulate(ctx, api.Scenario{Lose: []registry.MachineID{"m1"}})
	if err != nil || len(p.Moves) != 1 || !slices.Equal(p.Moves[0].To, []registry.MachineID{"m2"}) {
		t.Errorf("m1 lost: %+v, %v", p, err)
	}
	e, err := client.Explain(ctx, api.ExplainRequest{Unit: "a.service"})
	if err != nil || len(e.Machines) != 4 || e.Machines[3].Reasons[0].Detail != "is away" {
		t.Errorf("explained: %+v, %v", e, err)
	}
	if _, err := client.Apply(ctx, api.Apply{Changes: []api.Change{{Name: "a.service", Target: "loaded"}}}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("it was changed: %v", err)
	}
}
