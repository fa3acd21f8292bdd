package remote

import (
	"context"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// StartOneOff runs the container of a waiting one-off unit with this process's input and output,
// and exits as it does. Without e.Argv, it runs its own command.
func StartOneOff(ctx context.Context, p *cli.Program, client *api.Client, what string, name unit.Name, e api.Exec) error {
	e.Argv = append([]string{oneoff.Start}, e.Argv...)
	return session(ctx, p, what, e, func(ctx context.Context, e api.Exec) (*api.Session, error) {
		return client.Exec(ctx, name, "", e)
	})
}
