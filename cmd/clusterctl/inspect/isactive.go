package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/attention"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
)

// newIs completes a command that answers a question of scripts about units: in a word for
// each, and with exit 0 if at least one answer is yes.
func newIs(p *cli.Program, cmd *cobra.Command, no int, answer func(api.Unit) (word string, yes bool)) *cobra.Command {
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print nothing; only set the exit code")
	cmd.Args = cli.UnitArgs
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		exit, there := no, false
		for _, arg := range args {
			globs, err := cli.NameGlobs([]string{arg})
			if err != nil {
				return fmt.Errorf("%s: %w", cmd.Name(), err)
			}
			list, err := client.Units(cmd.Context(), globs...)
			if err != nil {
				return fmt.Errorf("%s: %w", cmd.Name(), err)
			}
			if cli.IsGlob(arg) {
				list.Units = slices.DeleteFunc(list.Units, func(u api.Unit) bool { return u.Name.IsTemplate() })
			}
			if len(list.Units) == 0 {
				list.Units = []api.Unit{{}}
			}
			for _, u := range list.Units {
				word, yes := answer(u)
				if u.Name == "" {
					word, yes = "unknown", false
				}
				there = there || u.Name != ""
				if yes {
					exit = 0
				}
				if !*quiet {
					fmt.Fprintln(p.Stdout, word)
				}
			}
		}
		switch {
		case exit == 0:
			return nil
		case !there:
			return cli.ExitStatus(api.ExitUnknown)
		}
		return cli.ExitStatus(exit)
	})
	return cmd
}

func NewIsActive(p *cli.Program) *cobra.Command {
	return newIs(p, &cobra.Command{
		Use:   "is-active UNIT...",
		Short: "Check whether units are active; exit 3 when none is",
		Long: `Print the state of each unit: active, activating, inactive, failed and so on. Exit 0 if
one of them is active, 3 if none is, 4 if the cluster knows none of them. A unit on
several machines is active if it is active on all of them. Its state is unknown while its
machine doesn't report.`,
		Example: "  clusterctl is-active web\n  clusterctl is-active -q web || clusterctl journal web",
	}, api.ExitInactive, func(u api.Unit) (string, bool) {
		word := deploy.ActiveState(u)
		return word, word == "active" || word == "reloading" || word == "refreshing"
	})
}

func NewIsFailed(p *cli.Program) *cobra.Command {
	return newIs(p, &cobra.Command{
		Use:     "is-failed UNIT...",
		Short:   "Check whether units failed; exit 1 when none did",
		Long:    "Print the state of each unit as is-active does. Exit 0 if one of them has failed on at\nleast one machine.",
		Example: "  clusterctl is-failed 'web@*'",
	}, api.ExitFailed, func(u api.Unit) (string, bool) {
		word := deploy.ActiveState(u)
		return word, word == "failed"
	})
}

func NewIsEnabled(p *cli.Program) *cobra.Command {
	return newIs(p, &cobra.Command{
		Use:   "is-enabled UNIT...",
		Short: "Check whether units run again after a boot; exit 1 when none does",
		Long: `Print enabled for each unit that was started and not stopped since: after a reboot it
runs again, here or on another machine. The others are disabled.`,
		Example: "  clusterctl is-enabled web",
	}, api.ExitFailed, func(u api.Unit) (string, bool) {
		if u.Target == api.TargetLaunched {
			return "enabled", true
		}
		return "disabled", false
	})
}

// NewIsSystemRunning says in a word how the cluster is.
func NewIsSystemRunning(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "is-system-running",
		Short: "Check whether the whole cluster is healthy; exit 1 when it is not",
		Long: `Print running if clusterctl status finds no problem. Otherwise print degraded, name the
problems on standard error, and exit with 1.`,
		Example: "  clusterctl is-system-running",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print nothing; only set the exit code")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		units, err := client.Units(cmd.Context())
		if err != nil {
			return fmt.Errorf("%s: %w", cmd.Name(), err)
		}
		machines, err := client.MachinesUncounted(cmd.Context())
		if err != nil {
			return fmt.Errorf("%s: %w", cmd.Name(), err)
		}
		all := attention.List(machines.Machines, units.Units, time.Now())
		if len(all) == 0 {
			if !*quiet {
				fmt.Fprintln(p.Stdout, "running")
			}
			return nil
		}
		if !*quiet {
			fmt.Fprintln(p.Stdout, "degraded")
			for _, t := range all {
				p.Note("%s %s", t.About, strings.Map(output.Printable, t.What))
			}
		}
		return cli.ExitStatus(api.ExitFailed)
	})
	return cmd
}
