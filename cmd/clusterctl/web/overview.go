package web

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
)

// namedMax is how many units of a machine the map shows by name. With more, each is a square.
const namedMax = 24

type overviewPage struct {
	overview.Overview
	Verdict  overview.State
	Groups   []attention.Group
	Unlisted int // further problems
	Map      []machineCard
	Traffic  trafficTable
	Apps     []appRow
	Order    order // of Apps
	Moves    []journalcmd.Sentence
	Survives machinecalls.SurvivalReport // without Machines while there is no answer
}

type machineCard struct {
	overview.Machine
	Room  freeResources
	Named bool
}

func openOverview(v *visit) func() (page, error) {
	traffic := watchTraffic(v)
	rooms, survives := watchRooms(v), watchSurvival(v)
	uses := watchSetUse(v)
	moves := watchMoves(v)
	return func() (page, error) {
		o, err := rpc.Do(v.Context(), v.client, overview.Call, api.None{})
		if err != nil {
			return page{}, err
		}
		sets, err := api.SetsCall.Do(v.Context(), v.client, api.None{})
		if err != nil {
			return page{}, err
		}
		report, err := attention.Ask(v.Context(), v.client)
		if err != nil {
			return page{}, err
		}
		p := overviewPage{Overview: o, Order: orderOf(v.Request)}
		p.showProblems(groupsOf(report.Problems))
		if len(o.Machines) > 0 && o.Stale == 0 { // a deployer sees no machines
			p.Survives = survives(machinecalls.SurvivalRequest{})
			p.Moves = moves("")
		}
		p.Apps = v.appRows(o.Sets, sets.Sets, uses(o.Units.Total()), o.Stale > 0)
		sortRows(p.Apps, p.Order, appColumns)
		room := rooms(output.Map(o.Machines, func(m overview.Machine) registry.MachineID { return m.ID }))
		for _, m := range o.Machines {
			p.Map = append(p.Map, machineCard{m, room[m.ID], m.Counts.Total() <= min(namedMax, len(m.Listed))})
		}
		p.Traffic = traffic.busiest()
		return newPage(p.Verdict.Word, "overview.html", p), nil
	}
}

// watchSurvival returns a function for what the cluster survives.
func watchSurvival(v *visit) func(machinecalls.SurvivalRequest) machinecalls.SurvivalReport {
	return slowly(v, 5*time.Second, func(ctx context.Context,
		request machinecalls.SurvivalRequest) machinecalls.SurvivalReport {
		report, _ := rpc.Do(ctx, v.client, machinecalls.SurvivalCall, request) // the page then makes no claim
		return report
	})
}

func groupsOf(all []attention.Problem) []attention.Group {
	return attention.Groups(all, overview.ProblemsMax)
}

// showProblems sets the verdict and the groups.
func (p *overviewPage) showProblems(groups []attention.Group) {
	outages, others := attention.CutOutages(groups)
	p.Groups = slices.Concat(outages[:min(len(outages), overview.ProblemsMax)], others[:min(len(others), overview.ProblemsMax)])
	p.Unlisted = len(groups) - len(p.Groups)
	word := attention.Verdict(groups)
	p.Verdict = overview.State{Word: strings.ToUpper(word[:1]) + word[1:], Grade: overview.Good}
	if len(groups) > 0 && groups[0].Acknowledged == nil {
		p.Verdict.Grade = severityOf(groups[0].Problem).Grade
	}
}

func severityOf(p attention.Problem) overview.State {
	switch {
	case p.Acknowledged != nil:
		return overview.State{Word: "Acknowledged", Grade: overview.Idle}
	case p.Stopped:
		return overview.State{Word: "Stopped", Grade: overview.Idle}
	case p.Undecided:
		return overview.State{Word: "In progress", Grade: overview.Busy}
	case p.Bad:
		return overview.State{Word: "Error", Grade: overview.Bad}
	}
	return overview.State{Word: "Warning", Grade: overview.Warn}
}

// freeResources is what a machine has free.
type freeResources struct {
	Memory, MemoryUsed uint64 // bytes that are free, and the percentage that is not
	CPUs               float64
	CPUUsed            int // percent
	HasCPU             bool
	Disks              []disk
	usage              api.Usage
}

// watchRooms returns a function for the room of machines. CPU takes two answers.
func watchRooms(v *visit) func([]registry.MachineID) map[registry.MachineID]freeResources {
	var before map[registry.MachineID]freeResources
	return slowly(v, 3*time.Second, func(ctx context.Context,
		ids []registry.MachineID) map[registry.MachineID]freeResources {
		if len(ids) == 0 {
			return nil
		}
		call := rpc.Of(api.UsageCall.With("units", "no").With("machine",
			output.Map(ids, func(id registry.MachineID) string { return string(id) })...))
		all, _ := rpc.Do(ctx, v.client, call, api.None{}) // the machines then show no figures
		now := map[registry.MachineID]freeResources{}
		for _, u := range all {
			if u.MemoryTotal > 0 {
				now[u.Machine] = roomOf(u, before[u.Machine].usage)
			}
		}
		before = now
		return now
	})
}

func roomOf(u, before api.Usage) freeResources {
	used := min(u.Memory, u.MemoryTotal)
	r := freeResources{Memory: u.MemoryTotal - used, MemoryUsed: 100 * used / u.MemoryTotal, Disks: output.Map(u.Disks, diskOf), usage: u}
	if busy, known := (reading{u.CPU, u.Uptime}).coresSince(reading{before.CPU, before.Uptime}); known {
		busy = min(busy, float64(u.CPUs))
		r.HasCPU = true
		r.CPUs, r.CPUUsed = float64(u.CPUs)-busy, int(100*busy)/cmp.Or(u.CPUs, 1)
	}
	return r
}
