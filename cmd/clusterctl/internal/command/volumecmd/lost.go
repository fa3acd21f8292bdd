package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// giveUpLost lets the units of a volume or directory start without it, if it was lost with a removed machine,
// or is missing on its machine.
func giveUpLost(ctx context.Context, p *cli.Program, client *api.Client, name string, yes bool) (bool, error) {
	const verb = "volume promote"
	list, err := client.DataProblems(ctx, "")
	if err != nil {
		return false, fmt.Errorf("%s: %w", verb, err)
	}
	var units, machines []string
	for _, problem := range list.Problems {
		if problem.Kind == api.DataDuplicate || problem.Volume != name {
			continue
		}
		machines = append(machines, api.NameOfMachine(problem.From.Machine, problem.From.Hostname))
		for _, u := range problem.Units {
			units = append(units, string(u))
		}
	}
	if len(machines) == 0 {
		return false, nil
	}
	from := phrase.SomeOf(machines)
	waiting := cmp.Or(phrase.SomeOf(slices.Compact(slices.Sorted(slices.Values(units)))), "its next unit")
	if !yes {
		question := "Give up what " + from + " had in " + name + ", and let " + waiting + " start?"
		if err := p.Confirm(ctx, verb, question); err != nil {
			return true, err
		}
	}
	if _, err := client.AcknowledgeData(ctx, []string{name}); err != nil {
		return true, fmt.Errorf("%s: %w", verb, err)
	}
	p.Report.Changed(cli.Change{Kind: "volume", Name: name, Action: "promote"})
	fmt.Fprintf(p.Stdout, "What %s had in %s is given up; %s may start\n", from, name, waiting)
	return true, nil
}
