package update

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// unitChange is a change of a request, compared with the unit as it is.
type unitChange struct {
	api.Change
	before api.Unit
	textChange
}

// textChange is how one text of a unit differs from the next.
type textChange struct {
	diff    string
	isAlike bool // both texts mean the same to machines
}

// readChanges compares a request with the cluster. Without withTexts, it does not read the old texts.
func readChanges(
	ctx context.Context, client *api.Client, verb string, request api.Apply, withTexts bool,
) ([]unitChange, error) {
	found, err := cli.Lookup(ctx, client, changedNames(request.Changes))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	compared := map[[2]unit.Hash]textChange{} // instances of a template share their texts
	changes := make([]unitChange, len(request.Changes))
	for i, change := range request.Changes {
		c := unitChange{Change: change, before: found[change.Name]}
		pair := [2]unit.Hash{c.before.Hash, c.File}
		if _, known := compared[pair]; withTexts && c.changesText() && !known {
			compared[pair], err = compareTexts(ctx, client, pair, request.Files)
			if err != nil {
				return nil, fmt.Errorf("%s %s: %w", verb, c.Name, err)
			}
		}
		c.textChange = compared[pair]
		changes[i] = c
	}
	return changes, nil
}

// compareTexts compares an old and a new text. It asks the cluster for those that are not among the files.
func compareTexts(
	ctx context.Context, client *api.Client, pair [2]unit.Hash, files map[unit.Hash][]byte,
) (_ textChange, err error) {
	var texts [2][]byte
	for i, hash := range pair {
		texts[i] = files[hash]
		if texts[i] == nil {
			texts[i], err = client.File(ctx, hash)
		}
		if err != nil {
			return textChange{}, err
		}
	}
	diff := output.UnitDiff(ctx, client, texts[0], texts[1], files)
	return textChange{diff: diff, isAlike: bundle.SameOnMachine(texts[0], texts[1])}, nil
}

func (c unitChange) exists() bool { return c.before.Known && c.before.Target != api.TargetGone }

func (c unitChange) changesText() bool {
	return c.exists() && c.File != "" && c.before.Hash != "" && c.before.Hash != c.File
}

func (c unitChange) targetAfter() string { return targetAfter(c.Change, c.before) }

// restarts reports whether the unit runs, and would have to restart for a new version.
func (c unitChange) restarts() bool { return deploy.Runs(c.before) && !c.isAlike }

// action is empty if the change leaves the unit as it is.
func (c unitChange) action() unitreport.Action {
	is := c.before.Target
	to := c.targetAfter()
	bringsVersion := c.changesText() || c.NewImages || c.Version != 0
	switch {
	case to == api.TargetGone:
		return unitreport.Destroy
	case !c.exists():
		return unitreport.Create
	case bringsVersion:
		return unitreport.Change
	case c.Restart && deploy.Runs(c.before):
		return unitreport.Restart
	case c.Target == api.TargetLaunched && (is != to || !deploy.Runs(c.before)):
		return unitreport.Start
	case is == to:
		return ""
	case to == api.TargetInactive:
		return unitreport.Unload
	case is == api.TargetLaunched:
		return unitreport.Stop
	}
	return unitreport.Load
}

// reportChanges adds changes to the plan in the report.
func reportChanges(p *cli.Program, changes []unitChange) {
	plan := unitreport.PlanOf(p)
	for _, c := range changes {
		step := unitreport.Step{Unit: c.Name, Action: c.action(), Diff: c.diff}
		switch {
		case step.Action == "":
			plan.Unchanged++
			continue
		case step.Action == unitreport.Change && c.restarts():
			step.Effect = unitreport.Restarts
		case step.Action == unitreport.Change && deploy.Runs(c.before):
			step.Effect = unitreport.KeepsRunning
		}
		plan.Units = append(plan.Units, step)
	}
}

func changedNames(changes []api.Change) []unit.Name {
	return output.Map(changes, func(c api.Change) unit.Name { return c.Name })
}
