package workflow

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

var reportedActions = map[deploy.Action]unitreport.Action{
	deploy.Create:  unitreport.Create,
	deploy.Replace: unitreport.Change,
	deploy.Start:   unitreport.Start,
	deploy.Adopt:   unitreport.Adopt,
	deploy.Remove:  unitreport.Destroy,
}

var reportedEffects = map[deploy.Effect]unitreport.Effect{
	deploy.Restarts:     unitreport.Restarts,
	deploy.RestartsWith: unitreport.Restarts,
	deploy.KeepsRunning: unitreport.KeepsRunning,
	deploy.Moves:        unitreport.Moves,
	deploy.MayMove:      unitreport.MayMove,
	deploy.Unplaceable:  unitreport.Unplaceable,
}

// reportPlan puts the plan into the report, in place of one that a build has outdated.
func (a *attempt) reportPlan(set string) {
	plan := unitreport.PlanOf(a.p)
	*plan = unitreport.Plan{Set: set, Units: []unitreport.Step{}, Data: a.dataEffects()}
	if a.checked != nil {
		plan.Routes = a.checked.Routes
	}
	for _, s := range a.surplus {
		plan.Surplus = append(plan.Surplus, s.Instances...)
	}
	if a.lifetime.action != "" {
		plan.Prepares = append(plan.Prepares, cli.Change{Kind: "lifetime", Name: set, Action: a.lifetime.action})
	}
	for _, b := range a.builds.due {
		plan.Prepares = append(plan.Prepares, cli.Change{Kind: "image", Name: b.Tag, Action: "build"})
	}
	for _, t := range a.pulls.pulled {
		plan.Prepares = append(plan.Prepares, cli.Change{Kind: "image", Name: t.Name, Action: "pull"})
	}
	a.provision.Each(func(kind, name, action string) {
		plan.Prepares = append(plan.Prepares, cli.Change{Kind: kind, Name: name, Action: action})
	})
	for _, s := range a.plan {
		step := unitreport.Step{Unit: s.Name, Action: reportedActions[s.Action], Effect: reportedEffects[s.Effect]}
		step.Reason = s.Reason
		step.Diff = a.diffs[s.Name]
		if s.Effect == deploy.RestartsWith {
			step.Action = unitreport.Restart
			step.Reason = "it requires " + string(s.With)
		}
		if step.Action == "" {
			plan.Unchanged++
			continue
		}
		plan.Units = append(plan.Units, step)
	}
}

// recordPrepared adds the work before the units to the changes of the report.
func (a *attempt) recordPrepared() {
	for _, change := range unitreport.PlanOf(a.p).Prepares {
		a.p.Report.Changed(change)
	}
}
