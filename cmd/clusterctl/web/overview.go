package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/overview"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// namedMax is how many units of a machine the map shows by name. With more, each is a square.
const namedMax = 24

type overviewPage struct {
	overview.Overview
	Verdict  overview.State
	Map      []machineCard
	Releases map[string]releaseRow // the latest of each set
}

type machineCard struct {
	overview.Machine
	Room  room
	Named bool
}

func openOverview(v *visit) func() (page, error) {
	rooms := watchRooms(v)
	return func() (page, error) {
		o, err := overview.Call.Do(v.Context(), v.client, api.None{})
		if err != nil {
			return page{}, err
		}
		sets, err := api.SetsCall.Do(v.Context(), v.client, api.None{})
		if err != nil {
			return page{}, err
		}
		all := attention.Complete(v.Context(), v.client, slices.Clone(o.Problems), o.Stale)
		o.Problems, o.ProblemCount = all[:min(len(all), overview.ProblemsMax)], o.ProblemCount+len(all)-len(o.Problems)
		p := overviewPage{Overview: o, Verdict: overview.State{Word: "All is well", Grade: overview.Good}, Releases: map[string]releaseRow{}}
		if len(all) > 0 {
			p.Verdict = overview.State{Word: output.Plural(o.ProblemCount, "problem needs", "problems need") + " attention", Grade: overview.Warn}
			if all[0].Bad {
				p.Verdict.Grade = overview.Bad
			}
		}
		for _, set := range sets.Sets {
			p.Releases[set.Name] = rowOfRelease(set.Name, set.Latest())
		}
		room := rooms(output.Map(o.Machines, func(m overview.Machine) registry.MachineID { return m.ID }))
		for _, m := range o.Machines {
			p.Map = append(p.Map, machineCard{m, room[m.ID], m.Counts.Total() <= min(namedMax, len(m.Listed))})
		}
		return newPage(p.Verdict.Word, "overview.html", p), nil
	}
}

// room is what a machine has free.
type room struct {
	Memory, MemoryUsed uint64 // bytes that are free, and the percentage that is not
	CPUs               float64
	CPUUsed            int // percent
	HasCPU             bool
	usage              api.Usage
}

// watchRooms returns a function for the room of machines. CPU takes two answers.
func watchRooms(v *visit) func([]registry.MachineID) map[registry.MachineID]room {
	var before map[registry.MachineID]room
	return slowly(v, 3*time.Second, func(ctx context.Context, ids []registry.MachineID) map[registry.MachineID]room {
		if len(ids) == 0 {
			return nil
		}
		call := api.UsageCall.With("units", "no").With("machine", output.Map(ids, func(id registry.MachineID) string { return string(id) })...)
		all, _ := call.Do(ctx, v.client, api.None{}) // the machines then show no figures
		now := map[registry.MachineID]room{}
		for _, u := range all {
			if u.MemoryTotal > 0 {
				now[u.Machine] = roomOf(u, before[u.Machine].usage)
			}
		}
		before = now
		return now
	})
}

func roomOf(u, before api.Usage) room {
	used := min(u.Memory, u.MemoryTotal)
	r := room{Memory: u.MemoryTotal - used, MemoryUsed: 100 * used / u.MemoryTotal, usage: u}
	if r.HasCPU = before.Uptime > 0 && u.Uptime > before.Uptime && u.CPU >= before.CPU; r.HasCPU {
		busy := min(float64(u.CPU-before.CPU)/float64(u.Uptime-before.Uptime), float64(u.CPUs))
		r.CPUs, r.CPUUsed = float64(u.CPUs)-busy, int(100*busy)/cmp.Or(u.CPUs, 1)
	}
	return r
}
