package web

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

// use is the CPU and memory of a unit on a machine, or the sum of several. The zero value is not known.
type use struct {
	CPUs   float64 // 1 is one core
	HasCPU bool    // that takes two measurements
	Memory uint64
}

func (u use) plus(other use) use {
	return use{u.CPUs + other.CPUs, u.HasCPU || other.HasCPU, u.Memory + other.Memory}
}

func percent(cores float64) string {
	return strings.TrimSuffix(fmt.Sprintf("%.*f", map[bool]int{true: 1}[cores < 0.1], 100*cores), ".0") + " %"
}

// place is a unit on a machine.
type place struct {
	unit    unit.Name
	machine registry.MachineID
}

// meter turns the machines' counters into what units use.
type meter struct {
	v    *visit
	last map[place]reading
}

type reading struct{ cpu, uptime time.Duration }

// measure asks the machines of some units, and returns what all units there have used since the last time.
func (m *meter) measure(ctx context.Context, machines []registry.MachineID) map[place]use {
	if len(machines) == 0 {
		return nil
	}
	call := rpc.Of(api.UsageCall)
	if len(machines) <= overview.MachinesMax && m.v.caller.May(api.MachinesCall.Allow) { // else it asks all
		call = rpc.With(call, "machine", output.Map(machines, func(id registry.MachineID) string { return string(id) })...)
	}
	answers, _ := rpc.Do(ctx, m.v.client, call, api.None{}) // the lists then show no figures
	return m.take(answers)
}

func (m *meter) take(answers []api.Usage) map[place]use {
	uses := map[place]use{}
	readings := map[place]reading{}
	for _, machine := range answers {
		for _, u := range machine.Units {
			at := place{u.Unit, machine.Machine}
			readings[at] = reading{u.CPU, machine.Uptime}
			cores, known := readings[at].coresSince(m.last[at])
			uses[at] = use{cores, known, u.Memory}
		}
	}
	m.last = readings
	return uses
}

// coresSince is false without an earlier reading, and after a restart or a reboot, which resets the counters.
func (r reading) coresSince(before reading) (float64, bool) {
	if before.uptime == 0 || r.uptime <= before.uptime || r.cpu < before.cpu {
		return 0, false
	}
	return float64(r.cpu-before.cpu) / float64(r.uptime-before.uptime), true
}

// useEach is the time between two measurements.
const useEach = 3 * time.Second

// watchUse returns a function for what the units on some machines use.
func watchUse(v *visit) func([]registry.MachineID) map[place]use {
	return slowly(v, useEach, (&meter{v: v}).measure)
}

// summedMax is the most units of a cluster whose overview has the sums of its applications. They take a list of all.
const summedMax = 5000

// watchSetUse returns a function for what each set uses, in a cluster with so many units.
func watchSetUse(v *visit) func(units int) map[string]use {
	m := meter{v: v}
	return slowly(v, useEach, func(ctx context.Context, units int) map[string]use {
		if units == 0 || units > summedMax {
			return nil
		}
		list, _ := v.client.Units(ctx) // the list then shows no figures
		sets := map[unit.Name]string{}
		machines := map[registry.MachineID]bool{}
		for _, u := range slices.DeleteFunc(list.Units, func(u api.Unit) bool { return u.Set == "" }) {
			sets[u.Name] = u.Set
			for _, s := range u.States {
				machines[s.Machine] = true
			}
		}
		sums := map[string]use{}
		for at, used := range m.measure(ctx, slices.Collect(maps.Keys(machines))) {
			sums[sets[at.unit]] = sums[sets[at.unit]].plus(used)
		}
		return sums
	})
}
