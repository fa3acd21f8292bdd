package composecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagevolumes"
	"github.com/clusterd/clusterd/registry/api"
)

func addDiscard(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("discard", false, "go on even if that empties an image's VOLUME that has no volume")
}

// refuseLosses refuses to stop units that have data in a VOLUME without a volume.
func (c *command) refuseLosses(ctx context.Context, d *deployed, units []api.Unit) error {
	refusals, warnings, err := imagevolumes.StopLosses(ctx, d.client, d.name, units)
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	c.p.WarnEach(warnings)
	if len(refusals) > 0 {
		return api.Refused("%s%s", d.prefix, strings.Join(refusals, "\n"))
	}
	return nil
}
