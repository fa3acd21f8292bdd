package imagecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/backoff"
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
	flags.StringVar(&request.Set, "set", "", "the set whose pushed image the name may stand for")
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
			err = await(cmd.Context(), p, client, image, len(image.Machines), *timeout)
		}
		if err != nil {
			return fmt.Errorf("image pull %s: %w", args[0], err)
		}
		return nil
	})
	return cmd
}

// await returns once so many machines keep an image, or too many have failed for that.
func await(ctx context.Context, p *cli.Program, client *api.Client, wanted api.Image, copies int, timeout time.Duration) error {
	end := time.Now().Add(timeout)
	for pause := 50 * time.Millisecond; ; pause = min(pause*5/4, 2*time.Second) {
		list, err := api.ImagesCall.Do(ctx, client, api.None{})
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list.Images, func(i api.Image) bool {
			return i.Name == wanted.Name && i.Set == wanted.Set && i.Origin == wanted.Origin && (wanted.Digest == "" || i.Digest == wanted.Digest)
		})
		if at < 0 {
			return cli.Failure(api.ExitFailed, "it was removed or replaced meanwhile; see clusterctl image list")
		}
		var have, failed []string
		busy := 0
		for _, m := range list.Images[at].Machines {
			switch {
			case !m.Keeps:
			case m.Problem != "":
				failed = append(failed, output.HostOf(m.MachineName)+": "+m.Problem)
			case m.Has:
				have = append(have, output.HostOf(m.MachineName))
			default:
				busy++
			}
		}
		switch {
		case len(have) >= copies:
			fmt.Fprintf(p.Stdout, "Image %s is kept on %s\n", wanted.Name, few(have))
			return nil
		case len(failed) > 0 && busy == 0 && (wanted.Origin == api.ImageAhead || pause > time.Second): // the leader may choose another keeper
			return cli.Failure(api.ExitFailed, "%d of %d machines have it, and the others keep trying: %s", len(have), copies, strings.Join(failed[:min(len(failed), 3)], "; "))
		case time.Now().After(end):
			return cli.Failure(api.ExitTimeout, "%d of %d machines have it after %v, and the others go on; see clusterctl image list", len(have), copies, timeout)
		case !backoff.Sleep(ctx, pause):
			return ctx.Err()
		}
	}
}
