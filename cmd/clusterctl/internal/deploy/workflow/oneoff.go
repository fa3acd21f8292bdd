package workflow

import (
	"context"
	"errors"
	"io"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// OneOff is the part of an apply that a one-off copy of a service needs. It makes no release.
type OneOff struct {
	Project   *compose.Project // the whole one
	Unit      unit.Name        // of the copy
	Variables []string         // for its exec request
	a         *attempt
}

// NewOneOff converts a project, and checks that it can have the copy. It changes nothing.
func NewOneOff(ctx context.Context, p *cli.Program, client *api.Client, r compose.Request, copied compose.OneOff) (*OneOff, error) {
	silent := *p // up has the warnings about the project
	silent.Stderr = io.Discard
	o := &OneOff{a: newAttempt(p, client, Options{
		Env:             &unitfile.Environment{Compose: unitfile.Compose{Request: r}},
		Why:             "compose run " + copied.Service,
		JobTimeout:      api.JobTimeout,
		AllowNoSnapshot: true, // it makes no release
	})}
	if _, err := o.a.readProject(ctx, &silent); err != nil {
		return nil, err
	}
	o.Project = o.a.env.Compose.Project
	if err := o.convert(ctx, copied); err != nil {
		return nil, err
	}
	made := o.a.env.Compose.Project
	name, err := unitdir.UnitOf(made.Units[len(made.Units)-1].File)
	o.Unit = name
	o.Variables = made.Variables
	return o, err
}

func (o *OneOff) convert(ctx context.Context, copied compose.OneOff) error {
	c := &o.a.env.Compose
	c.Request.OneOff = &copied
	delete(c.Request.ImageVolumes, copied.Service) // as in docker, the copy gets empty ones
	if err := c.Read(ctx); err != nil {
		return err
	}
	c.Project.Warnings = nil
	return c.Report(o.a.p)
}

// Provide builds and stores what the copy needs, and returns the request that starts its unit.
func (o *OneOff) Provide(ctx context.Context, copied compose.OneOff, pull bool) (api.Apply, error) {
	a := o.a
	a.target = deploy.Set{Name: o.Project.Name}
	a.pulls.all = pull
	if err := errors.Join(o.convert(ctx, copied), a.readSet(ctx, a.target.Name)); err != nil {
		return api.Apply{}, err
	}
	if err := a.makePlan(ctx); err != nil {
		return api.Apply{}, err
	}
	// If it waited for capacity, a replicated volume could be moved for its sake.
	if s := a.plan[0]; s.Effect == deploy.Unplaceable {
		return api.Apply{}, cli.Failure(api.ExitUnplaced, "compose run %s: no machine can run the instance: %s", copied.Service, s.Reason)
	}
	a.request.Changes[0].OneOff = true
	// What is provided would outlast a refusal.
	if _, err := update.DryRun(ctx, a.client, "compose run", a.request); err != nil {
		return api.Apply{}, a.locate(err)
	}
	a.env.Compose.PrintDecisions(a.p, a.p.Stdout)
	a.provision.Print(a.p.Stdout)
	a.p.NoteAll(a.provision.Notes)
	if err := a.builds.run(ctx); err != nil {
		return api.Apply{}, err
	}
	a.builds.awaitCopies(ctx, copiesTimeout) // the command may be a migration
	if err := a.pulls.record(ctx, a.target.Name); err != nil {
		return api.Apply{}, err
	}
	a.request.AssumeSecrets = nil
	return a.request, a.provide(ctx)
}
