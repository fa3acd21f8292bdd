package inspect

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// statusResult has the units and machines that status was asked for.
type statusResult struct {
	cli.Facts
	Units    []api.Unit          `json:"units"`
	Machines []api.Machine       `json:"machines"`
	Problems []attention.Problem `json:"problems"`
}

// answersResult is the result of is-active and its like.
type answersResult struct {
	cli.Facts
	Units []unitAnswer `json:"units"`
}

type unitAnswer struct {
	Unit  string `json:"unit"` // the argument, if no unit matches it
	State string `json:"state"`
}

type systemResult struct {
	cli.Facts
	State        string              `json:"state"` // running or degraded
	Problems     []attention.Problem `json:"problems"`
	Acknowledged []attention.Problem `json:"acknowledged"`
}

// waitResult has the units that have not reached the state.
type waitResult struct {
	cli.Facts
	Waiting []unitAnswer `json:"waiting"`
}

func reportWaiting(p *cli.Program, open map[unit.Name]api.Unit) {
	result := waitResult{Waiting: []unitAnswer{}}
	for _, name := range slices.Sorted(maps.Keys(open)) {
		result.Waiting = append(result.Waiting, unitAnswer{Unit: string(name), State: deploy.ActiveState(open[name])})
	}
	p.Report.Set(result)
}
