package volumecmd

import (
	"fmt"
	"path"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/attention"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
)

func newVolumeProblems(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "problems",
		Short: "List lost data, directories that stayed behind, and duplicate volumes",
		Long: `List all problems with units' data, of which status shows only the first:

  - a volume or directory was lost when its machine was removed
  - a unit moved, and found an empty directory in place of the one that it had written to
  - several machines have a volume whose name should mean one volume

A problem stays until it is solved or acknowledged.`,
		Example: "  clusterctl volume problems",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			list, err := client.DataProblems(cmd.Context(), "")
			if err != nil {
				return fmt.Errorf("volume problems: %w", err)
			}
			if len(list.Problems) == 0 {
				p.Note("No problems with volumes or directories")
			}
			for _, problem := range list.Problems {
				attention.PrintNext(p, attention.OfData(problem))
			}
			return nil
		}),
	}
}

func newVolumeAcknowledge(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "acknowledge VOLUME|PATH...",
		Short: "Acknowledge lost data or a duplicate volume",
		Long: `Take the problems of volumes or directories off the list that status and volume problems show.
No data is changed, and no unit is started or stopped.`,
		Example: "  clusterctl volume acknowledge pgdata\n  clusterctl volume acknowledge /srv/uploads",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			for i, name := range args {
				args[i] = path.Clean(name) // a shell completes a directory with a slash
			}
			done, err := client.AcknowledgeData(cmd.Context(), args)
			if err != nil {
				return fmt.Errorf("volume acknowledge: %w", err)
			}
			for _, problem := range done.Problems {
				t := attention.OfData(problem)
				fmt.Fprintf(p.Stdout, "Acknowledged: %s %s\n", t.About, t.What)
			}
			return nil
		}),
	}
}
