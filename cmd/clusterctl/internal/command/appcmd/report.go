package appcmd

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// reportRollback puts the plan of a rollback into the report.
func (c Change) reportRollback(ctx context.Context, present content, to api.Release) error {
	if c.Report == nil {
		return nil
	}
	earlier, err := contentOf(ctx, c.Client, c.Set, to.Number)
	if err != nil {
		return err
	}
	unstored := earlier.keep(c.shown.Kept)
	plan := unitreport.PlanOf(c.Program)
	plan.Set = c.Set
	plan.BackTo = to.Number
	plan.AddEffects(c.shown)
	all := maps.Clone(present)
	maps.Copy(all, earlier)
	shown := map[[2]unit.Hash]bool{} // instances of a template change in the same way
	for _, name := range slices.Sorted(maps.Keys(all)) {
		step := unitreport.Step{Unit: name, Action: actionBetween(present, earlier, name)}
		if step.Action == "" {
			plan.Unchanged++
			continue
		}
		pair := [2]unit.Hash{present[name].File, earlier[name].File}
		if step.Action == unitreport.Change && !shown[pair] {
			shown[pair] = true
			step.Diff, err = compareUnit(ctx, c.Client, present[name], earlier[name], unstored)
		}
		if err != nil {
			return err
		}
		plan.Units = append(plan.Units, step)
	}
	return nil
}

// actionBetween is what becomes of a unit from one content of its set to the next; empty if it stays.
func actionBetween(old, next content, name unit.Name) unitreport.Action {
	a, had := old[name]
	b, has := next[name]
	switch {
	case had != has && (a.Follows || b.Follows): // it is no member of the set
		return ""
	case !had:
		return unitreport.Create
	case !has:
		return unitreport.Destroy
	case !isSameVersion(a, b) || !maps.Equal(a.Secrets, b.Secrets):
		return unitreport.Change
	case a.Start == b.Start:
		return ""
	case b.Start:
		return unitreport.Start
	}
	return unitreport.Stop
}

// remains are the facts about what a destroyed set leaves behind.
type remains struct {
	cli.Facts
	Volumes []string `json:"remainingVolumes"` // also directories of machines, which begin with a slash
	Secrets []string `json:"remainingSecrets"`
}

// reportDestruction puts the plan of a set's destruction into the report, in place of an earlier one.
func (c Change) reportDestruction(set api.DestroyedSet) {
	plan := unitreport.PlanOf(c.Program)
	plan.Set = c.Set
	plan.Units = cli.List(output.Map(set.Units, func(u api.Unit) unitreport.Step {
		return unitreport.Step{Unit: u.Name, Action: unitreport.Destroy}
	}))
	c.Report.Set(remains{Volumes: cli.List(set.Volumes), Secrets: cli.List(set.Secrets)})
}
