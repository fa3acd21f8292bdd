package ineffective

import (
	"context"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Warn warns of the lines without effect in the files that a command sends. given are all its units.
func Warn(ctx context.Context, p *cli.Program, client *api.Client, sent []deploy.File, given []unit.Name) {
	sent = cli.Unique(sent, func(f deploy.File) string { return f.Path + string(f.Hash) }) // instances share a text
	known := Ask(ctx, client, sent, given)
	var warnings []string
	for _, f := range sent {
		warnings = append(warnings, Find(f, known)...)
	}
	p.WarnEach(warnings)
}
