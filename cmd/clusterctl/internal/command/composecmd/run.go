package composecmd

import (
	"crypto/rand"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
)

// runOptions are the flags and arguments of run.
type runOptions struct {
	copied compose.OneOff
	exec   api.Exec
	pull   string
}

func (c *command) newRun() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run SERVICE [COMMAND...]",
		Short: "Run a command once, in a fresh instance of a service",
		Long: `Run a command once, in a fresh instance of a service. The exit code is the command's.

The instance has the service's image, entrypoint, variables, secrets, networks and volumes, but not
its ports, routes and names. Dependencies that don't run are started first. The instance is removed
when the command or clusterctl ends, even without --rm. See clusterctl help compose-files.`,
		Example: "  clusterctl compose run --rm web cat /etc/hosts",
		Args:    cli.ArgsAtLeast(1, "no service given"),
	}
	var o runOptions
	flags := cmd.Flags()
	flags.SetInterspersed(false) // everything after SERVICE belongs to the command
	entrypoint := flags.String("entrypoint", "", "replace the entrypoint, and drop the service's command")
	variables := flags.StringArrayP("env", "e", nil, "set a variable: NAME=value, or NAME for your own value")
	flags.StringArrayVar(&o.copied.EnvFiles, "env-from-file", nil, "set the variables of this file")
	flags.StringVarP(&o.copied.User, "user", "u", "", "run as USER[:GROUP]")
	flags.StringVarP(&o.copied.WorkDir, "workdir", "w", "", "run in this directory")
	flags.StringVar(&o.copied.Name, "name", "", "give the instance this name on its networks")
	flags.StringArrayVarP(&o.copied.Labels, "label", "l", nil, "add a label: NAME=value")
	flags.StringArrayVarP(&o.copied.Volumes, "volume", "v", nil, "add a mount, written as in volumes:")
	flags.StringArrayVarP(&o.copied.Publish, "publish", "p", nil, "publish a port on the instance's machine")
	flags.StringSliceVar(&o.copied.CapAdd, "cap-add", nil, "add a capability")
	flags.StringSliceVar(&o.copied.CapDrop, "cap-drop", nil, "drop a capability")
	flags.BoolVarP(&o.copied.ServicePorts, "service-ports", "P", false, "publish the service's ports")
	flags.BoolVar(&o.copied.UseAliases, "use-aliases", false, "share the service's names on its networks")
	flags.BoolVar(&o.copied.NoDeps, "no-deps", false, "don't start or wait for its dependencies")
	flags.StringVar(&o.pull, "pull", "policy", "always: first look up the image's tag again")
	flags.BoolVarP(&o.exec.Stdin, "interactive", "i", true, "pass standard input to the command")
	flags.BoolVarP(&o.exec.TTY, "tty", "t", false, "allocate a terminal (default: if input and output are one)")
	noTTY := flags.BoolP("no-tty", "T", false, "don't allocate a terminal")
	flags.BoolVar(noTTY, "no-TTY", false, "")
	flags.Lookup("no-TTY").Hidden = true
	flags.BoolVar(&c.given.Build, "build", false, "build the image even if it could be pulled")
	ignore(cmd, "rm quiet-build quiet-pull")
	lack(cmd, "detach,d", "the instance ends with clusterctl; give the command a service with a profile, and start that with clusterctl compose up -d SERVICE")
	lack(cmd, "remove-orphans", "run removes no service; use clusterctl compose up -d --remove-orphans")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case o.copied.ServicePorts && len(o.copied.Publish) > 0:
			return cli.UsageError("compose run: --service-ports and --publish exclude each other; keep one of them")
		case !slices.Contains([]string{"policy", "missing", "always"}, o.pull):
			return cli.UsageError("compose run: --pull=%s is not supported; write always or missing", o.pull)
		case o.exec.TTY && (*noTTY || o.exec.Stdin && !output.IsTerminal(os.Stdin)):
			return cli.UsageError("compose run: -t needs a terminal as standard input, and no -T; leave it out")
		case !flags.Changed("tty"):
			o.exec.TTY = !*noTTY && output.IsTerminal(os.Stdin) && output.IsTerminal(c.p.Stdout)
		}
		if flags.Changed("entrypoint") {
			o.copied.Entrypoint = entrypoint
		}
		o.copied.Service, o.copied.ID = args[0], strings.ToLower(rand.Text()[:8])
		o.copied.Variables, o.copied.HasCommand, o.exec.Argv = *variables, len(args) > 1, args[1:]
		pr, err := c.open(cmd, args[0])
		if err != nil {
			return err
		}
		return c.runOneOff(cmd.Context(), pr, o)
	}
	return cmd
}
