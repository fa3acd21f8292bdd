package imagecmd

import (
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// NewImage returns the command image.
func NewImage(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "image",
		Aliases: []string{"images"},
		Short:   "Push images to the cluster, list them, and require signatures",
		Example: "  clusterctl image list",
	})
	cmd.AddCommand(cli.With(cli.TakesReason, newPush(p)), newList(p), cli.With(cli.TakesReason, newPull(p)), cli.With(cli.TakesReason, newRemove(p)))
	cmd.AddCommand(cli.With(cli.TakesReason, newLogin(p)), cli.With(cli.TakesReason, newLogout(p)))
	cmd.AddCommand(cli.With(cli.TakesReason, newTrust(p)), cli.With(cli.TakesReason, newUntrust(p)))
	return cmd
}
