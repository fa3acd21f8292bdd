package unitcmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// readProject converts the compose files among apply's arguments, and returns their set.
func (a *application) readProject(ctx context.Context) (deploy.Set, error) {
	c := &a.env.Compose
	if err := c.AddVolumes(ctx, a.client); err != nil {
		return deploy.Set{}, fmt.Errorf("apply: %w", err)
	}
	c.Request.ImageVolumes = nil
	err := c.ReadWithDeployed(ctx, a.client)
	if err == nil && len(c.Project.Errors) == 0 {
		err = a.addImageVolumes(ctx)
	}
	if err != nil {
		return deploy.Set{}, err
	}
	warnings, errs := provision.Edits(ctx, a.client, c.Project.Needs.Sent)
	c.Project.Warnings = append(c.Project.Warnings, warnings...)
	c.Project.Errors = append(c.Project.Errors, errs...)
	isNamed := a.isSetNamed || a.env.As == "" && c.Request.Name != ""
	return deploy.Set{Name: c.Project.Name, Renamed: a.env.As != "", Named: isNamed}, c.Report(a.p)
}

// printRestartNote names a difference from docker that all services have, when one is created.
func (a *application) printRestartNote(out io.Writer) {
	c := &a.env.Compose
	creates := slices.ContainsFunc(a.plan, func(s deploy.Step) bool { return s.Action == deploy.Create })
	if creates && c.IsFound() && c.Request.OneOff == nil {
		fmt.Fprintf(out, "%-9s %s\n", "note", "files written outside volumes are lost when a service is updated or moves")
	}
}

// readToVerify converts the compose files among verify's arguments.
func readToVerify(ctx context.Context, p *cli.Program, c *unitfile.Compose, offline bool) error {
	if !offline {
		client, err := p.Client()
		if err != nil {
			return err
		}
		_ = c.AddVolumes(ctx, client) // the checks in the cluster report that it does not answer
		if c.ReadWithDeployed(ctx, client) == nil {
			return nil
		}
	}
	return c.Read(ctx)
}

// asProject makes one result of those of a project's units.
func asProject(c *unitfile.Compose, results []*verified) []*verified {
	whole := &verified{File: c.Request.Files[0], OK: true}
	add := func(f finding) {
		if !slices.Contains(whole.Findings, f) {
			whole.add(f)
		}
	}
	for _, text := range c.Project.Warnings {
		add(finding{Text: text, Warning: true})
	}
	for _, text := range c.Project.Errors {
		add(finding{Text: text})
	}
	for _, v := range results {
		for _, f := range v.Findings {
			add(f)
		}
	}
	return []*verified{whole}
}
