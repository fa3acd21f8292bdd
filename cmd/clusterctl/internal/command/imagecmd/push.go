package imagecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/registry/api"
)

func newPush(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "push {IMAGE | FILE | DIRECTORY | -}...",
		Short: "Add images to the cluster, without an image registry",
		Long: `Send an image of the local docker, podman or buildah to the cluster, or the images of an archive,
of an OCI layout, or of standard input. Only the layers that the cluster lacks are sent.

Units name the image as it is named here, and get the new one at their next apply.`,
		Example: "  clusterctl image push myapp:1\n  clusterctl image push myapp.tar --name myapp:2 --copies 3",
		Args:    cli.ArgsAtLeast(1, "an image, or an archive"),
	}
	push := imagepush.Push{Program: p}
	flags := cmd.Flags()
	flags.StringVar(&push.Name, "name", "", "the image's name in the cluster (default: its own)")
	flags.StringVar(&push.Set, "set", "", "let only the units of this application get it by its name (default: all units, or a deployer's application)")
	flags.IntVar(&push.Copies, "copies", api.ImageCopiesDefault, "how many machines keep it")
	flags.DurationVar(&push.Keep, "keep", api.ImageKeepDefault, "how long it stays while no unit and no kept release names it")
	flags.DurationVar(&push.Timeout, "timeout", imagepush.CopiesTimeout, "how long to wait for the further copies")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		push.Client = client
		if push.Name != "" && len(args) > 1 {
			return cli.UsageError("image push: --name is for one image; push the others separately")
		}
		for _, arg := range args {
			pushed, err := push.From(cmd.Context(), arg)
			for i := 0; i < len(pushed) && err == nil; i++ {
				err = imagepush.AwaitCopies(cmd.Context(), p, client, pushed[i], push.Timeout)
			}
			if err != nil {
				return fmt.Errorf("image push %s: %w", arg, err)
			}
		}
		return nil
	})
	return cmd
}
