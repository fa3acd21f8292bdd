package composecmd

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
)

// findRunning is findDeployed for a verb that needs a service's running replicas.
func (c *command) findRunning(cmd *cobra.Command, service string, index int) (*deployed, []replica, error) {
	d, err := c.findDeployed(cmd, service)
	if err != nil {
		return nil, nil, err
	}
	all, err := d.running(service, index)
	return d, all, err
}

// machineFlag chooses the copy of a global service.
func (r replica) machineFlag() []string {
	if !r.Global {
		return nil
	}
	return []string{"--machine=" + string(r.on.Machine)}
}

func (c *command) newExec() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "exec SERVICE COMMAND...",
		Short:   "Run a command in a running service",
		Example: "  clusterctl compose exec web cat /etc/hosts\n  clusterctl compose exec -T db psql <dump.sql",
		Args:    cli.ArgsAtLeast(2, "give a service and a command"),
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false)
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.ToLower(name))
	}) // --no-TTY
	index := flags.Int("index", 0, "the replica with this number (default: the first that runs)")
	noTTY := flags.BoolP("no-tty", "T", false, "allocate no terminal, even if this command has one")
	stdin := flags.BoolP("interactive", "i", true, "pass standard input to the command")
	env := flags.StringArrayP("env", "e", nil, "set a variable: NAME=value")
	user := flags.StringP("user", "u", "", "run as USER[:GROUP]")
	dir := flags.StringP("workdir", "w", "", "run in this directory")
	ignore(cmd, "tty,t")
	lack(cmd, "detach,d", "a command ends with its connection; write a service for it")
	lack(cmd, "privileged", "name what the service needs in cap_add")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		_, all, err := c.findRunning(cmd, args[0], *index)
		if err != nil {
			return err
		}
		tty := !*noTTY && output.IsTerminal(os.Stdin) && output.IsTerminal(c.p.Stdout)
		words := []string{fmt.Sprint("--interactive=", *stdin), fmt.Sprint("--tty=", tty), "--user=" + *user, "--workdir=" + *dir}
		for _, entry := range *env {
			words = append(words, "--env="+entry)
		}
		return c.call(cmd.Context(), remote.NewExec, slices.Concat(words, all[0].machineFlag(), []string{string(all[0].Name)}, args[1:])...)
	}
	return cli.With(cli.Relays, cmd)
}

func (c *command) newCp() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cp SOURCE TARGET",
		Short: "Copy files between this computer and a running service",
		Long: `Copy a file or directory into all running replicas of a service, or out of the first. Write that
side as SERVICE:PATH. See clusterctl cp --help.`,
		Example: "  clusterctl compose cp web:/etc/hosts .",
		Args:    cli.ArgsBetween(2, 2, func(int) string { return "give a source and a target" }),
	}
	index := cmd.Flags().Int("index", 0, "only the replica with this number")
	lack(cmd, "archive,a", "copy a tar archive, with - for the local side: it keeps its owners")
	lack(cmd, "follow-link,L", "name the link's target")
	lack(cmd, "all", "the containers of compose run get no copy")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if inService(args[0]) == inService(args[1]) {
			return cli.UsageError("compose cp: one path must be in a service, and the other local; write the service's path as SERVICE:PATH")
		}
		side := slices.IndexFunc(args, inService)
		service, path, _ := strings.Cut(args[side], ":")
		d, all, err := c.findRunning(cmd, service, *index)
		switch {
		case err != nil:
			return err
		case side == 0:
			all = all[:1]
		case args[0] == "-" && len(all) > 1:
			return cli.UsageError("compose cp: standard input can go to one replica, and %s has %d; choose one with --index", service, len(all))
		case *index == 0 && len(all) < len(d.replicas(service)):
			c.p.Warn("some replicas of " + service + " are not running, and get no copy")
		}
		for _, r := range all {
			args[side] = string(r.Name) + ":" + path
			if err := c.call(cmd.Context(), remote.NewCp, slices.Concat(r.machineFlag(), []string{"--"}, args)...); err != nil {
				return err
			}
		}
		return nil
	}
	return cli.With(cli.PrintsData, cmd)
}

func inService(arg string) bool {
	service, _, found := strings.Cut(arg, ":")
	return found && strings.Trim(service, ".") != "" && !strings.Contains(service, "/")
}
