package advice

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// TestExplanationOfAFile: a file that isn't submitted is explained as if it
// were started, and the cluster stays as it is.
func TestExplanationOfAFile(t *testing.T) {
	c := placement.New()
	c.SetMachine(placement.Machine{ID: "m1", Hostname: "m1", Cordoned: true})
	c.SetMachine(placement.Machine{ID: "m2", Hostname: "m2", Metadata: map[string]string{"disk": "hdd"}})
	would, err := engine.Prospective("new@3.service", []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nMachineMetadata=disk=ssd\nConflicts=new@%i.socket\n"), 0)
	if err != nil {
		t.Fatal(err)
	}
	c.SetUnit(would)
	found, known := c.ExplainUnit("new@3.service")
	if !known {
		t.Fatal("not known")
	}
	e := explanation(found)
	if !e.Pending || len(e.Machines) != 2 || len(e.Machines[0].Reasons) != 2 || e.Machines[1].Reasons[0].Rule != placement.RuleMetadata {
		t.Fatalf("explanation: %+v", e)
	}
	if want := "set disk=ssd in the metadata of m2"; e.Change != want {
		t.Errorf("change %q, want %q", e.Change, want)
	}
}

// running is an engine on a registry, which it has read.
func running(t testing.TB, store *mem.Store) *engine.Engine {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, log)
	eng, err := engine.New(engine.Config{Store: store, Cache: copied, Machine: "m1", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = copied.Run(ctx) })
	running.Go(func() { _ = eng.Run(ctx) })
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	if err := await(ctx, eng, copied); err != nil {
		t.Fatal(err)
	}
	return eng
}

// While the engine decides nothing it says so, not that it will know the unit soon.
func TestExplanationByAFrozenEngine(t *testing.T) {
	eng := running(t, mem.New(mem.Options{}))
	want := "explain a.service: units stay as they are, because the engine is paused: the cluster store has no cluster record; restore it from a backup"
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		_, err := Explain(t.Context(), eng, "a.service", nil, 0)
		if err != nil && err.Error() == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
}

func TestExplanationOfABadFile(t *testing.T) {
	if _, err := engine.Prospective("new.service", []byte("[X-Cluster]\nMachineID=m1\nMachineOf=\n[Service\n"), 0); err == nil {
		t.Error("no error")
	}
}
