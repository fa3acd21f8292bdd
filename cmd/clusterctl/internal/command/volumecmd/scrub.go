package volumecmd

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
)

func newVolumeScrub(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scrub NAME",
		Short: "Verify the checksums of all copies of a volume",
		Long: `Read the pools of a volume's primary and standbys now, as the cluster does each week, and wait for
the result. Units keep running. A damaged standby gets a new copy.

It exits with 1 if a copy is damaged, or could not be checked.`,
		Example: "  clusterctl volume scrub ledger",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) (err error) {
		request, result := api.ScrubRequest{ID: rand.Text()}, api.VolumeScrub{UnderWay: true}
		for result.UnderWay {
			if result, err = api.ScrubVolumeCall.At(args[0]).Do(cmd.Context(), client, request); err != nil {
				return fmt.Errorf("volume scrub %s: %w", args[0], err)
			}
		}
		p.Report.Set(scrubResult{Copies: cli.List(result.Copies)})
		for _, c := range result.Copies {
			text, intact := describeScrub(c)
			fmt.Fprintf(p.Stdout, "Volume %s on %s %s\n", args[0], output.HostOf(c.MachineName), text)
			if !intact {
				err = cli.Failure(api.ExitFailed, "volume scrub %s: a copy is damaged, or was not checked; see clusterctl volume problems", args[0])
			}
		}
		return err
	})
	return cmd
}

func describeScrub(c api.CopyScrub) (text string, intact bool) {
	switch {
	case c.Problem != "":
		return "was not checked: " + c.Problem, false
	case c.Damage != "":
		return "is damaged: " + c.Damage + " can't be read", false
	case len(c.DamagedSnapshots) > 0:
		return "has damaged snapshots: " + strings.Join(c.DamagedSnapshots, ", "), false
	}
	return "is intact", true
}
