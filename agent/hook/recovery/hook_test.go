package recovery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

type silentAgent struct{ hook.Agent }

func (silentAgent) ShowProgress(context.Context, unit.Name, registry.Reason) {}

func TestUnitsWithDataWaitForTheSecondMachine(t *testing.T) {
	alive := registry.Op{Key: registry.AliveKey("m2"), Value: registry.Encode(&registry.Alive{Incarnation: "old"})}
	off := registry.Op{Key: registry.AwayKey("m2"), Value: registry.Encode(&registry.Away{Shutdown: true})}
	dead := registry.Op{Key: off.Key, Value: registry.Encode(&registry.Away{ConfirmedBy: "ann"})}
	removed := registry.Op{Delete: registry.Single(registry.LearnerKey)}
	const data = "StateDirectory=db"
	for name, tt := range map[string]struct {
		record        registry.Op
		line, heardIn string
		wait          time.Duration
		starts        bool
	}{
		"it is silent":               {off, data, "", time.Hour, false},
		"the unit has no data":       {off, "", "", time.Second, true},
		"only its old lease is left": {alive, data, "", 10 * time.Second, false},
		"it is only booting":         {alive, data, "new", 10 * time.Second, false},
		"it has run on":              {alive, data, "old", time.Second, true},
		"it renews without gossip":   {alive, data, "", time.Hour, true},
		"it is confirmed dead":       {dead, data, "", time.Second, true},
		"it is removed":              {removed, data, "", time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := mem.New(mem.Options{})
			env := hook.Env{Agent: silentAgent{}, Store: store, Machine: "m1", RunDir: t.TempDir()}
			learner := registry.Op{Key: registry.LearnerKey, Value: registry.Encode(&registry.Learner{Machine: "m2"})}
			for _, op := range []registry.Op{learner, tt.record} {
				if _, err := store.Commit(t.Context(), nil, []registry.Op{op}); err != nil {
					t.Fatal(err)
				}
			}
			loaded, err := container.Load("db.service", []byte("[Service]\nExecStart=/bin/db\n"+tt.line+"\n"))
			if err != nil || Mark(env.RunDir) != nil {
				t.Fatal("no unit or no mark", err)
			}
			heard := func(registry.MachineID) string { return tt.heardIn }
			h := New(env, Config{OrdinaryBoot: heard, OldLeaseMax: time.Minute})
			ctx, cancel := context.WithTimeout(t.Context(), tt.wait)
			defer cancel()
			go h.Run(ctx)
			err = h.Notify(ctx, hook.Starting, hook.Unit{Name: "db.service", Loaded: *loaded})
			if (err == nil) != tt.starts {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
