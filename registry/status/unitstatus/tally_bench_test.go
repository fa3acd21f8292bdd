package unitstatus

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// BenchmarkCount counts 100,000 units on 1,000 machines, of which some changed since.
func BenchmarkCount(b *testing.B) {
	const machines, each = 1000, 100
	ctx, cancel := context.WithCancel(context.Background())
	store := mem.New(mem.Options{})
	all := make([]registry.MachineID, machines)
	for i := range all {
		m := registry.MachineID(fmt.Sprintf("%032x", i))
		all[i] = m
		ops := []registry.Op{
			{Key: registry.MachineKey(m), Value: registry.Encode(&registry.Machine{Hostname: "m", Address: "10.0.0.1"})},
			{Key: registry.AliveKey(m), Value: registry.Encode(&registry.Alive{Incarnation: "boot"})},
		}
		for j := range each {
			name := unit.Name(fmt.Sprintf("web@%d.service", i*each+j))
			ops = append(ops,
				registry.Op{Key: registry.AssignmentKey(m, name), Value: registry.Encode(&registry.Assignment{Target: registry.Target_LAUNCHED, Generation: 1})},
				registry.Op{Key: registry.ObservedKey(m, name), Value: registry.Encode(&registry.Observed{Load: "loaded", Active: "active", Sub: "running", Incarnation: "boot", Generation: 1, MainPid: 4711})})
		}
		for ; len(ops) > 0; ops = ops[min(len(ops), 100):] {
			if _, err := store.Commit(ctx, nil, ops[:min(len(ops), 100)]); err != nil {
				b.Fatal(err)
			}
		}
	}
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() { defer close(done); _ = copied.Run(ctx) }()
	defer func() { cancel(); <-done }()
	if err := copied.Fresh(ctx); err != nil {
		b.Fatal(err)
	}
	for _, changed := range []int{0, 10, machines} {
		b.Run(fmt.Sprintf("changed=%d", changed), func(b *testing.B) {
			t := NewTally()
			news := func(of []registry.MachineID) registry.Changes {
				var c registry.Changes
				for _, m := range of {
					c.Events = append(c.Events, registry.Event{Record: registry.Record{Key: registry.ObservedKey(m, "web@1.service")}})
				}
				return c
			}
			current := func() *status.Snapshot {
				return status.New(copied.View(), status.NewFiles(), status.Health{}, time.Now())
			}
			t.Note(news(all))
			if got := t.Count(current).Units["active"]; got != machines*each {
				b.Fatalf("%d units counted", got)
			}
			for b.Loop() {
				t.Note(news(all[:changed]))
				t.Count(current)
			}
		})
	}
}
