package workflow

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/registry/api"
)

// Apply makes the cluster match unit files or a compose project. It shows its plan, asks unless the
// options say otherwise, and waits for the result. p gets the output and the report.
func Apply(ctx context.Context, p *cli.Program, client *api.Client, options Options) error {
	return newAttempt(p, client, options).run(ctx)
}

// run takes the steps of a deployment in order. Nothing changes before the plan is confirmed, and no
// unit changes before the last step.
func (a *attempt) run(ctx context.Context) error {
	if err := a.prepare(ctx); err != nil {
		return err
	}
	upload, err := program.Plan(ctx, a.p, a.client, a.programs, a.options.DryRun)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	if done, err := a.confirm(ctx); done || err != nil {
		return a.locate(err)
	}

	// Give the cluster the programs and images.
	if err := a.sendLifetime(ctx); err != nil {
		return err
	}
	if err := upload.Send(ctx); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer upload.AwaitCopies(ctx)
	if err := a.builds.run(ctx); err != nil {
		return err
	}
	if err := a.pulls.record(ctx, a.target.Name); err != nil {
		return err
	}
	why, err := a.whyReplan(ctx)
	if err != nil {
		return err
	}
	if why != "" && !a.isSecond {
		a.p.Note("clusterctl: note: %s, so the plan is made again", why)
		return a.second().run(ctx)
	}

	// Give it the networks, volumes and secrets, and then change the units.
	if err := a.provide(ctx); err != nil {
		return err
	}
	if err := a.declareData(ctx); err != nil {
		return err
	}
	a.recordPrepared()
	a.recordRepair(ctx)
	return a.locate(a.sendWhileCopying(ctx))
}

// prepare reads the files and the cluster, and makes the plan. It changes nothing.
func (a *attempt) prepare(ctx context.Context) error {
	if a.env.Compose.IsFound() {
		project, err := a.readProject(ctx, a.p)
		if err != nil {
			return err
		}
		a.target = project
	}
	if err := a.readSet(ctx, a.target.Name); err != nil {
		return err
	}
	a.convertForPrevious()
	if err := a.makePlan(ctx); err != nil {
		return err
	}
	if err := a.planLifetime(ctx); err != nil {
		return err
	}
	a.reportPlan(a.target.Name)
	return a.checkTakeover(ctx)
}
