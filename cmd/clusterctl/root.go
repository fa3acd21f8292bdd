package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/composecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/contextcmd"
	"github.com/clusterd/clusterd/cmd/manual"
	"github.com/clusterd/clusterd/cmd/release"
)

const rootLong = `clusterctl runs systemd units on a cluster of machines and shows their state.

Exit codes: 0 done, 1 failed, 2 wrong flag, argument or unit file, 3 unit not active,
4 no such unit or machine, 5 refused, 6 not placeable, 7 cluster store did not answer,
8 there would be changes, 9 rolled back, 10 access rules not confirmed, 124 timed out,
130 interrupted.

For a tutorial: clusterctl help first-cluster. Other topics: clusterctl help topics.
To complete commands and the names of units and machines: source <(clusterctl completion bash)
In bash that needs the package bash-completion.`

// newRoot builds the command tree.
func newRoot(p *cli.Program) *cobra.Command {
	root := &cobra.Command{
		Use:   "clusterctl",
		Short: "Run systemd units on a cluster of machines",
		Long:  rootLong,
		Example: `  clusterctl start ./busybox.service    submit, place and start a unit
  clusterctl list-units                 where units run, and their state
  clusterctl journal -f busybox         the unit's output`,
		Version:       release.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("clusterctl {{.Version}}\n")
	root.SetFlagErrorFunc(p.FlagError)
	manual.ShortenUsage(root, "How to reach a remote cluster (--endpoint and others): clusterctl help --all",
		func(cmd *cobra.Command) bool { return cmd.GroupID == "units" || cmd.GroupID == "look" })
	p.Connection.AddFlags(root.PersistentFlags())
	_ = root.RegisterFlagCompletionFunc("context", contextcmd.Complete(p)) // the flag exists
	root.PersistentFlags().BoolVar(&p.Quiet, "quiet", false, "print results and errors only, no notes")
	root.PersistentFlags().BoolVar(&p.Debug, "debug", false, "print each request to the cluster, and how long it took")
	root.AddGroup(&cobra.Group{ID: "units", Title: "Units:"}, &cobra.Group{ID: "look", Title: "Look:"}, &cobra.Group{ID: "cluster", Title: "Cluster:"})
	addCommands(p, root)
	root.SetHelpCommand(newHelp())
	shortenHelp(root)
	cli.AsGroup(root)
	root.TraverseChildren = composecmd.IsTyped(root, p.Args)
	completeNames(p, root)
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Long += "\nIn bash, completion needs the package bash-completion."
			c.Example = "  source <(clusterctl completion bash)"
		}
	}
	return root
}

type versionResult struct {
	cli.Facts
	Version string `json:"version"`
}

func newVersion(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the name and version of this program",
		Example: "  clusterctl version",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			p.Answer(versionResult{Version: release.Version()})
			_, err := fmt.Fprintf(p.Stdout, "clusterctl %s\n", release.Version())
			return err
		},
	}
}
