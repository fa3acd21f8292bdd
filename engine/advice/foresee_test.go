package advice

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// A scenario says how machines would differ; placement then moves what that moves.
func TestScenarioOfMachines(t *testing.T) {
	for _, tt := range []struct {
		name string
		is   placement.Machine
		to   api.ForeseenMachine
		want string
	}{
		{"nothing changes", placement.Machine{Metadata: map[string]string{"rack": "7"}}, api.ForeseenMachine{Metadata: map[string]string{"rack": "7"}}, "[] []"},
		{"another value", placement.Machine{Metadata: map[string]string{"rack": "7"}},
			api.ForeseenMachine{Metadata: map[string]string{"rack": "8"}},
			"[{a.service [m1] [m2] m1 lacks rack=7 [] [] }] []"},
		{"no value", placement.Machine{Metadata: map[string]string{"rack": "7"}},
			api.ForeseenMachine{},
			"[{a.service [m1] [m2] m1 lacks rack=7 [] [] }] []"},
		{"a drain", placement.Machine{Metadata: map[string]string{"rack": "7"}},
			api.ForeseenMachine{Drain: true, Metadata: map[string]string{"rack": "7"}},
			"[{a.service [m1] [m2] m1 is being drained [] [] }] []"},
		{"the end of a drain", placement.Machine{Drained: true, Metadata: map[string]string{"rack": "7"}}, api.ForeseenMachine{Metadata: map[string]string{"rack": "7"}}, "[] []"},
	} {
		c := placement.New()
		tt.is.ID, tt.is.Hostname, tt.to.Machine = "m1", "m1", "m1"
		c.SetMachine(tt.is)
		c.SetMachine(placement.Machine{ID: "m2", Hostname: "m2", Metadata: map[string]string{"rack": "7"}})
		needs, err := unit.ParseRequirements("rack=7")
		if err != nil {
			t.Fatal(err)
		}
		c.SetUnit(placement.Unit{Name: "a.service", Wanted: true, Options: unit.Options{Requirements: needs}})
		c.Put("m1", "a.service", placement.Place{Since: 1})
		p := prospect(c.Simulate(scenario(c, api.Foreseen{Machines: []api.ForeseenMachine{tt.to, {Machine: registry.MachineID("m9")}}})))
		if got := fmt.Sprint(p.Moves, p.Pending); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// TestScenarioOfManyUnits: what concerns more units than the engine can wait for has
// its answer all the same.
func TestScenarioOfManyUnits(t *testing.T) {
	src := []byte("[Service]\nExecStart=/bin/true\n")
	file := string(unit.HashOf(src))
	records := []registry.Record{{Key: registry.FileKey(unit.Hash(file)), Value: src, Created: 1, Modified: 1}}
	put := func(key string, value registry.Message) {
		records = append(records, registry.Record{Key: key, Value: registry.Encode(value), Created: 1, Modified: 1})
	}
	put(registry.ClusterKey, &registry.Cluster{Id: "c1"})
	put(registry.LeaderKey, &registry.Leader{Machine: "m3"})
	for _, m := range []registry.MachineID{"m1", "m2"} {
		put(registry.MachineKey(m), version.Current.MarkMachine(&registry.Machine{Hostname: string(m)}))
		put(registry.AliveKey(m), &registry.Alive{Incarnation: "1"})
	}
	const units = heldUnits + 100
	for i := range units {
		name := unit.Name(fmt.Sprintf("a@%d.service", i))
		put(registry.UnitKey(name), &registry.Unit{File: file, Target: registry.Target_LAUNCHED})
		put(registry.AssignmentKey("m1", name), &registry.Assignment{File: file, Target: registry.Target_LAUNCHED})
	}
	eng := running(t, mem.New(mem.Options{First: 2, Records: records}))
	p, err := Foresee(t.Context(), eng, api.Foreseen{Lose: []registry.MachineID{"m1"}})
	if err != nil || len(p.Moves) != units || len(p.Pending) > 0 || fmt.Sprint(p.Moves[0].To) != "[m2]" {
		t.Fatalf("%d moves, %d pending, %v; want %d to m2", len(p.Moves), len(p.Pending), err, units)
	}
}
