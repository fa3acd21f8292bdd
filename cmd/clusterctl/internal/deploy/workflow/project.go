package workflow

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// readProject converts the compose files among the arguments, and returns their application, without
// its files. p gets the warnings.
func (a *attempt) readProject(ctx context.Context, p *cli.Program) (deploy.Set, error) {
	c := &a.env.Compose
	if err := c.AddVolumes(ctx, a.client); err != nil {
		return deploy.Set{}, fmt.Errorf("apply: %w", err)
	}
	c.Request.ImageVolumes = nil
	err := c.ReadWithDeployed(ctx, a.client)
	if err == nil && len(c.Project.Errors) == 0 {
		err = a.volumes.addToProject(ctx, p)
	}
	if err != nil {
		return deploy.Set{}, err
	}
	warnings, errs := provision.Edits(ctx, a.client, c.Project.Needs.Sent)
	c.Project.Warnings = append(c.Project.Warnings, warnings...)
	c.Project.Errors = append(c.Project.Errors, errs...)
	isNamed := a.options.Target.Named || a.env.As == "" && c.Request.Name != ""
	return deploy.Set{Name: c.Project.Name, Renamed: a.env.As != "", Named: isNamed}, c.Report(p)
}
