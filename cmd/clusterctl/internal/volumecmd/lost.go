package volumecmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// giveUpLost lets the units of a volume or directory start without it, if it was lost with a removed machine.
func giveUpLost(ctx context.Context, p *cli.Program, client *api.Client, name string, yes bool) (bool, error) {
	const verb = "volume promote"
	list, err := client.DataProblems(ctx, "")
	if err != nil {
		return false, fmt.Errorf("%s: %w", verb, err)
	}
	var units []string
	for _, problem := range list.Problems {
		if problem.Kind != api.DataLost || problem.Volume != name {
			continue
		}
		for _, u := range problem.Units {
			units = append(units, string(u))
		}
	}
	if len(units) == 0 {
		return false, nil
	}
	waiting := phrase.SomeOf(slices.Compact(slices.Sorted(slices.Values(units))))
	if !yes {
		question := "Give up what the removed machine had in " + name + ", and start " + waiting + "?"
		if err := p.Confirm(ctx, verb, question); err != nil {
			return true, err
		}
	}
	if _, err := client.AcknowledgeData(ctx, []string{name}); err != nil {
		return true, fmt.Errorf("%s: %w", verb, err)
	}
	p.Report.Changed(cli.Change{Kind: "volume", Name: name, Action: "promote"})
	fmt.Fprintf(p.Stdout, "What the removed machine had in %s is given up; %s may start\n", name, waiting)
	return true, nil
}
