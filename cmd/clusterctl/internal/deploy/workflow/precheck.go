package workflow

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/precheck"
	"github.com/clusterd/clusterd/registry/api"
)

// precheck refuses a release that would run a migration, and then fail for lack of an image or of capacity.
func (a *attempt) precheck(ctx context.Context) error {
	if a.set == nil || a.options.NoPrecheck {
		return nil
	}
	job, migrates := precheck.Migration(a.plan)
	if !migrates {
		return nil
	}
	problems, warnings := precheck.Images(ctx, a.client, a.set.Name, a.plan, a.volumes.cluster.IsBuilt)
	exit := api.ExitUnplaced
	if len(problems) > 0 {
		exit = api.ExitFailed
	}
	if scenario := precheck.Scenario(a.plan); len(scenario.Add) > 0 {
		a.provision.AddNetworks(&scenario)
		prospect, err := a.client.Simulate(ctx, scenario)
		if err != nil {
			warnings = append(warnings, "capacity is not checked before the migration: "+err.Error())
		}
		problems = append(problems, precheck.Unplaced(a.plan, prospect)...)
	}
	if a.p.WarnEach(warnings); len(problems) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	return cli.Failure(exit, "%s\nnothing was changed, since the work of %s could not be undone; correct this, or add --no-precheck", strings.Join(problems, "\n"), job.Name)
}
