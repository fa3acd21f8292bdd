package unitcmd

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
)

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
