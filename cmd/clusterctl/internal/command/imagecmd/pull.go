package imagecmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/registry/api"
)

func newPull(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pull IMAGE",
		Short: "Have machines pull an image ahead of a release",
		Long: `Have machines get an image now, so that a release or a failover doesn't wait for it. By default
these are the machines whose units have an image of the same repository, or all if none has.`,
		Example: "  clusterctl image pull busybox",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	var request api.ImagePull
	flags := cmd.Flags()
	flags.StringSliceVar(&request.Machines, "machine", nil, "a machine that is to pull it; may be repeated")
	all := flags.Bool("all", false, "all machines that are alive")
	flags.StringVar(&request.Set, "set", "", "the application whose pushed image the name may stand for")
	flags.DurationVar(&request.Keep, "keep", api.ImageKeepDefault, "how long the machines keep it, even on a filling disk")
	timeout := flags.Duration("timeout", 10*time.Minute, "how long to wait for the machines")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if request.Name = args[0]; *all {
			list, err := client.Machines(cmd.Context())
			if err != nil {
				return fmt.Errorf("image pull: %w", err)
			}
			for _, m := range list.Machines {
				if m.State == api.StateAlive {
					request.Machines = append(request.Machines, string(m.ID))
				}
			}
		}
		image, err := api.PullImageCall.Do(cmd.Context(), client, request)
		if err == nil {
			image.Copies = len(image.Machines)
			err = imagepush.AwaitCopies(cmd.Context(), p, client, image, *timeout)
		}
		if err != nil {
			return fmt.Errorf("image pull %s: %w", args[0], err)
		}
		return nil
	})
	return cmd
}
