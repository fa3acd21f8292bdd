package composecmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// command is what the verbs share.
type command struct {
	p     *cli.Program
	given compose.Request // by the flags before the verb
}

// NewCompose builds the command compose.
func NewCompose(p *cli.Program) *cobra.Command {
	c := &command{p: p}
	cmd := cli.AsGroup(&cobra.Command{
		Use:   "compose",
		Short: "Run a compose project with the commands of docker compose",
		Long: `Run a compose project with the commands, flags and service names of docker compose.

The project is that of -f or COMPOSE_FILE, or else the compose.yaml of this directory or of
one above it. The flags below stand before the command. See clusterctl help compose-files.`,
		Example: "  clusterctl compose up -d\n  clusterctl compose ps",
	})
	flags := cmd.Flags()
	flags.StringArrayVarP(&c.given.Files, "file", "f", nil, "compose file; later ones override earlier ones")
	flags.StringVarP(&c.given.Name, "project-name", "p", "", "name of the project, and of its application")
	flags.StringVar(&c.given.Dir, "project-directory", "", "where relative paths begin (default: the directory of the first file)")
	flags.StringArrayVar(&c.given.Profiles, "profile", nil, "also use the services of this profile; can be repeated")
	flags.StringArrayVar(&c.given.EnvFiles, "env-file", nil, "read variables from this file instead of .env; can be repeated")
	ignore(cmd, "ansi= progress= parallel= all-resources")
	lack(cmd, "compatibility", "deploy: is always read")
	lack(cmd, "dry-run", "write it after up or down")
	cmd.AddCommand(
		c.newUp(),
		c.newDown(),
		c.newPs(),
		c.newLogs(),
		c.newExec(),
		c.newRun(),
		c.newCp(),
		c.newPort(),
		c.newStart(),
		c.newStop(),
		c.newRestart(),
		c.newConfig(), c.newScale(),
		c.newPull(),
		c.newBuild(),
	)
	c.addHints(cmd)
	return cmd
}

// IsTyped says whether a command line is one of compose. Its flags must be parsed level by level:
// -f is a file before the verb, and --follow after it.
func IsTyped(root *cobra.Command, args []string) bool {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		args = args[1:]
	}
	cmd, _, _ := root.Find(args) // the error comes again when it runs
	for cmd != root && cmd.Parent() != root {
		cmd = cmd.Parent()
	}
	return cmd.Name() == "compose"
}

// call runs another command of clusterctl.
func (c *command) call(ctx context.Context, build func(*cli.Program) *cobra.Command, args ...string) error {
	root, cmd := &cobra.Command{Use: "clusterctl", SilenceErrors: true, SilenceUsage: true}, build(c.p)
	root.AddCommand(cmd)
	root.SetFlagErrorFunc(c.p.FlagError)
	root.SetArgs(append([]string{cmd.Name()}, args...))
	return root.ExecuteContext(ctx)
}
