package advice

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

func engineWithMachines(t *testing.T, machines int) *engine.Engine {
	var records []registry.Record
	put := func(key string, value registry.Message) {
		records = append(records, registry.Record{Key: key, Value: registry.Encode(value), Created: 1, Modified: 1})
	}
	put(registry.ClusterKey, &registry.Cluster{Id: "c1"})
	put(registry.LeaderKey, &registry.Leader{Machine: "other"})
	for i := range machines {
		m := registry.MachineID(fmt.Sprint("m", i))
		put(registry.MachineKey(m), version.Current.MarkMachine(&registry.Machine{Hostname: string(m)}))
		put(registry.AliveKey(m), &registry.Alive{Incarnation: "1"})
	}
	return running(t, mem.New(mem.Options{First: 2, Records: records}))
}

func instances(n int, text string) (f api.Foreseen) {
	src := []byte("[Service]\nExecStart=/bin/true %i\n" + text)
	for i := range n {
		f.Add = append(f.Add, api.ForeseenUnit{Name: unit.Name(fmt.Sprintf("a@%d.service", i)), File: src})
	}
	return f
}

func TestAllocationsOfManyInstances(t *testing.T) {
	const units, bytesMax = 10_000, 3500
	eng, f := engineWithMachines(t, 3), instances(units, "#"+strings.Repeat("x", 20<<10)+"\n")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p, err := Foresee(t.Context(), eng, f)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / units; err != nil || len(p.Moves) != units || each > bytesMax {
		t.Errorf("%d moves with %d bytes for each, %v; want %d with at most %d", len(p.Moves), each, err, units, bytesMax)
	}
}

func TestInstancesKeepTheirOwnDemands(t *testing.T) {
	p, err := Foresee(t.Context(), engineWithMachines(t, 2), instances(3, "[X-Cluster]\nMachineID=m%i\n"))
	if err != nil || len(p.Moves) != 2 || fmt.Sprint(p.Moves[0].To, p.Moves[1].To) != "[m0] [m1]" || len(p.Pending) != 1 {
		t.Errorf("got %v, %v; want one instance on each machine, and one pending", p, err)
	}
}

func TestScenariosThatNeedTooMuchMemory(t *testing.T) {
	eng := engineWithMachines(t, 200)
	conflicts := "[X-Cluster]\nConflicts="
	for i := range 250 {
		conflicts += fmt.Sprintf(" r%d@%%i.service", i)
	}
	for name, f := range map[string]api.Foreseen{
		"global units":   instances(10_000, "[X-Cluster]\nGlobal=yes\n"),
		"many conflicts": instances(10_000, conflicts+"\n"),
	} {
		if _, err := Foresee(t.Context(), eng, f); api.ExitCode(err) != api.ExitUsage || !strings.Contains(err.Error(), "256 MiB") {
			t.Errorf("%s: want a refusal that names the limit, got %v", name, err)
		}
	}
}
