package unitcmd

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// checkUnread stops a project with an x-cluster that has no effect. The conversion has warned of each.
func (a *application) checkUnread(ctx context.Context) error {
	c := &a.env.Compose
	if !c.IsFound() || len(c.Project.Unread) == 0 {
		return nil
	}
	hazard := cli.Hazard{
		What:     "nothing reads " + phrase.SomeOf(output.Map(c.Project.Unread, compose.Place.String)),
		Fix:      "correct it as the warning says, or remove it",
		Question: "An x-cluster has no effect. Go on without it?",
	}
	if err := a.p.CheckHazard(ctx, a.client, hazard); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}
