package main

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/convert"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/outline"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// converterMain is the program clusterctl-compose.
func converterMain() {
	var r compose.Request
	if err := json.NewDecoder(os.Stdin).Decode(&r); err != nil {
		panic(err)
	}
	answer := convert.Project
	if r.Query != nil {
		answer = outline.Project
	}
	if err := json.NewEncoder(os.Stdout).Encode(answer(context.Background(), r)); err != nil {
		panic(err)
	}
}

// obey makes machine m1 carry out each change of a unit at once, for the rest of a script.
func obey(ts *testscript.TestScript, _ bool, _ []string) {
	c, units := clusterOf(ts), registry.Prefix(registry.UnitsPrefix)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	ts.Defer(func() { cancel(); running.Wait() })
	running.Go(func() {
		done := map[string]registry.Revision{}
		for ctx.Err() == nil {
			snapshot, err := c.store.Range(ctx, units)
			if err != nil {
				return
			}
			for _, rec := range snapshot.Records {
				if done[rec.Key] != rec.Modified {
					done[rec.Key] = rec.Modified
					_, _ = c.store.Commit(ctx, []registry.Precondition{{Key: rec.Key, Modified: rec.Modified}}, carriedOut(rec)) // a newer change has its own turn
				}
			}
			watching, stop := context.WithCancel(ctx)
			<-c.store.Watch(watching, units, snapshot.Revision)
			stop()
		}
	})
}

// carriedOut is what the engine and m1 would write for a unit's record.
func carriedOut(rec registry.Record) (ops []registry.Op) {
	name := unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))
	u, _ := registry.Decode[registry.Unit](rec)
	assigned, observed := registry.AssignmentKey(m1, name), registry.ObservedKey(m1, name)
	seen := &registry.Observed{Version: 1, Load: "loaded", Active: "inactive", Sub: "dead", Result: "success", Incarnation: "boot", Generation: u.Generation, File: u.File}
	switch {
	case u.Target == registry.Target_GONE:
		return []registry.Op{{Delete: registry.Single(rec.Key)}, {Delete: registry.Single(assigned)}, {Delete: registry.Single(observed)}}
	case u.Rollout != nil:
		u.Rollout = nil
		return []registry.Op{{Key: rec.Key, Value: registry.Encode(u)}}
	case u.Target == registry.Target_INACTIVE:
		return nil
	case u.Target == registry.Target_LAUNCHED:
		seen.Active, seen.Sub = "active", "running"
	}
	return []registry.Op{
		{Key: assigned, Value: registry.Encode(&registry.Assignment{Version: 1, File: u.File, Target: u.Target, Generation: u.Generation})},
		{Key: observed, Value: registry.Encode(seen)},
	}
}
