package unitcmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/container"
)

// NewConvert builds the command convert.
func NewConvert(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "convert COMPOSE-FILE... [-o DIRECTORY] | -- docker run [FLAG...] IMAGE [COMMAND...]",
		Short: "Turn a compose file, or a docker run command line, into units",
		Long: `Turn a compose file into the units that apply would make of it, and print them. With -o
they are written into a new or empty directory, with the files that they bundle. The
values of secrets are never written; notes name the commands that set them.

Or turn a docker run or podman run command line into a unit with a [Container] section,
and print it. The command line may be given as words or as one argument in quotes.

Notes on standard error say what was left out. Nothing is sent to the cluster.`,
		Example: `  clusterctl convert compose.yaml -o units
  clusterctl convert -- docker run -d --name web --net host nginx > web.container
  clusterctl convert 'docker run -d --restart always --name web --net host nginx'`,
	}
	var c unitfile.Compose
	c.AddFlags(cmd)
	c.AddDeclarationsFlag(cmd)
	dir := cmd.Flags().StringP("output", "o", "", "directory for the units of a compose file")
	set := cmd.Flags().String("set", "", "name of the compose project (default: its own)")
	cmd.Args = cli.ArgsAtLeast(1, "no compose file or command line given")
	cmd.Flags().SetInterspersed(false) // the flags after docker run are docker's
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if unitfile.IsCompose(args[0]) {
			cmd.Flags().SetInterspersed(true)
			if err := cmd.Flags().Parse(args); err != nil {
				return cmd.FlagErrorFunc()(cmd, err)
			} else if help, _ := cmd.Flags().GetBool("help"); help {
				return cmd.Help()
			}
			return convertProject(cmd.Context(), p, &c, cmd.Flags().Args(), *set, *dir)
		}
		if info, err := os.Stat(args[0]); err == nil && info.IsDir() && !slices.Contains(args, "run") {
			return cli.UsageError("convert %s: the directory has no compose.yaml, or has unit files too; name the compose files, also those of COMPOSE_FILE", args[0])
		}
		if slices.ContainsFunc([]string{"output", "set", "profile", "env-file", "declarations"}, cmd.Flags().Changed) {
			return cli.UsageError("convert %s: it is no compose file, and only those take flags here; write docker's flags after run", args[0])
		}
		text, notes, err := container.Convert(args)
		fmt.Fprint(p.Stdout, text)
		p.NoteAll(notes)
		if err != nil {
			return cli.Failure(api.ExitUsage, "%v", err)
		}
		return nil
	}
	return cmd
}

func convertProject(ctx context.Context, p *cli.Program, c *unitfile.Compose, args []string, set, dir string) (err error) {
	if err := c.Find(p, "convert", args, set, ""); err != nil {
		return err
	} else if !c.IsFound() {
		return cli.UsageError("convert: these are not all compose files; name a file that ends in .yaml or .yml, or a directory with a compose.yaml and no units")
	}
	if c.Request.Home, err = filepath.Abs(dir); err != nil {
		return err
	}
	if err := c.Read(ctx); err != nil {
		return err
	}
	if err := c.Report(p); err != nil {
		return err
	}
	sources, err := c.Sources()
	if err != nil {
		return err
	}
	var errs []error
	for _, d := range sources {
		if filepath.Ext(d.Arg) != builder.Suffix {
			errs = append(errs, unitfile.Check(d, false))
		}
	}
	if err := cli.JoinDistinct(errs); err != nil {
		return err
	}
	c.PrintDecisions(p, p.Stderr)
	if dir == "" {
		for _, u := range c.Project.Units {
			fmt.Fprintf(p.Stdout, "# %s\n%s\n", u.File, u.Text)
		}
	} else if err := c.Project.Write(dir); err != nil {
		return cli.UsageError("convert: %v", cli.FileError(err))
	} else {
		fmt.Fprintf(p.Stdout, "%d units written; to deploy them: clusterctl apply --set %s %s\n", len(c.Project.Units), c.Project.Name, dir)
	}
	p.NoteAll(c.Project.Preparations(dir == ""))
	return nil
}
