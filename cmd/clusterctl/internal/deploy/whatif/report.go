package whatif

import (
	"cmp"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Placement is what a scenario means for the places of units.
type Placement struct {
	cli.Facts
	Moves []Move `json:"moves"`
	// Pending are the units that would not be where they should be.
	Pending []api.WouldDefer `json:"pending"`
}

// Move is an [api.Move] with host names, as in all reports.
type Move struct {
	api.Move
	From []string `json:"from"` // empty: it is on no machine
	To   []string `json:"to"`   // empty: it would be on none
}

// PlacementOf returns a prospect as reports have it.
func PlacementOf(prospect api.Prospect, names map[registry.MachineID]string) Placement {
	hostsOf := func(ids []registry.MachineID) []string {
		return cli.List(output.Map(ids, func(id registry.MachineID) string { return cmp.Or(names[id], id.Short()) }))
	}
	placement := Placement{Moves: []Move{}, Pending: cli.List(prospect.Pending)}
	for _, m := range prospect.Moves {
		placement.Moves = append(placement.Moves, Move{Move: m, From: hostsOf(m.From), To: hostsOf(m.To)})
	}
	return placement
}

// Report adds a prospect to a program's report.
func Report(p *cli.Program, prospect api.Prospect, names map[registry.MachineID]string) {
	if p.Report != nil { // a prospect can have all units of a large cluster
		p.Report.Set(PlacementOf(prospect, names))
	}
}
