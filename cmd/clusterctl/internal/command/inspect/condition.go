package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// newIs completes a command that answers a question of scripts about units: in a word for
// each, and with exit 0 if at least one answer is yes.
func newIs(p *cli.Program, cmd *cobra.Command, no int, answer func(api.Unit) (word string, yes bool)) *cobra.Command {
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print nothing; only set the exit code")
	cmd.Args = cli.UnitArgs
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		exit, there := no, false
		result := &answersResult{Units: []unitAnswer{}}
		p.Answer(result)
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
				result.Units = append(result.Units, unitAnswer{Unit: cmp.Or(string(u.Name), arg), State: word})
				there = there || u.Name != ""
				if yes {
					exit = 0
				}
				if !*quiet {
					fmt.Fprintln(p.Stdout, word)
				}
			}
		}
		if !there {
			exit = api.ExitUnknown
		}
		return cli.Exit(exit)
	})
	return cmd
}

// NewIsActive builds the command is-active.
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

// NewIsFailed builds the command is-failed.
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

// NewIsEnabled builds the command is-enabled.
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
problems on standard error, and exit with 1. An acknowledged problem does not count, nor do
sites that were stopped, or errors that a stranger's bad requests could have caused.`,
		Example: "  clusterctl is-system-running",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print nothing; only set the exit code")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		report, err := attention.Ask(cmd.Context(), client)
		if err != nil {
			return fmt.Errorf("%s: %w", cmd.Name(), err)
		}
		all, acknowledged := attention.Split(report.Problems)
		word, exit := "running", 0
		if slices.ContainsFunc(all, func(t attention.Problem) bool { return !t.Doubtful && !t.Stopped }) {
			word, exit = "degraded", api.ExitFailed
		}
		p.Answer(systemResult{State: word, Problems: cli.List(all), Acknowledged: cli.List(acknowledged)})
		if !*quiet {
			fmt.Fprintln(p.Stdout, word)
			for _, t := range all {
				p.Note("%s %s", t.About, strings.Map(phrase.Printable, t.What))
			}
			for _, t := range acknowledged {
				p.Note("acknowledged: %s %s", t.About, strings.Map(phrase.Printable, t.What))
			}
		}
		return cli.Exit(exit)
	})
	return cmd
}

// conditions are what can be waited for, by what --for= says.
var conditions = map[string]func(api.Unit) bool{
	"active":   func(u api.Unit) bool { return deploy.ActiveState(u) == "active" || startedUnused(u) },
	"inactive": func(u api.Unit) bool { return deploy.ActiveState(u) == "inactive" },
	"failed":   func(u api.Unit) bool { return deploy.ActiveState(u) == "failed" },
	"placed":   func(u api.Unit) bool { return len(u.States) > 0 && u.Pending == nil || startedUnused(u) },
	"gone":     func(u api.Unit) bool { return !u.Known && len(u.States) == 0 },
	"healthy": func(u api.Unit) bool {
		return startedUnused(u) || deploy.ActiveState(u) == "active" && !slices.ContainsFunc(u.States, isUnwell)
	},
}

func isUnwell(s api.UnitState) bool {
	failsCheck := s.Health != "" && s.Health != "healthy"
	isUnready := s.WatchReason != "" || s.NotListening
	return failsCheck || isUnready || await.HasJustCrashed(s, time.Now())
}

// startedUnused says that a unit is a started overlay network without a placed member. Nothing more
// will happen to it.
func startedUnused(u api.Unit) bool {
	return u.Overlay && u.Target == api.TargetLaunched && len(u.States) == 0
}

// kubectlConditions are kubectl's names for some of the conditions.
var kubectlConditions = map[string]string{"delete": "gone", "condition=ready": "healthy", "condition=available": "healthy"}

// NewWait builds the command wait.
func NewWait(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "wait UNIT...",
		Short: "Wait until units are active, healthy, gone or in another state",
		Long: `Wait until all units are in the state that --for names: active, healthy, inactive, failed,
placed (on a machine) or gone. A unit on several machines must be in that state on all of
them. A unit without a health check is healthy when it is active, and has not crashed in
the last 10 s. If a release is about to change a unit, the command first waits for the
end of that release. A started overlay network without members counts as active, healthy
and placed.`,
		Example: "  clusterctl wait --for=healthy --timeout 1m web\n  clusterctl wait --for=gone web",
		Args:    cli.UnitArgs,
	}
	wanted := cmd.Flags().String("for", "active", "the state to wait for")
	timeout := cmd.Flags().Duration("timeout", 0, "how long to wait, such as 30s; 0: no limit")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		word := cmp.Or(kubectlConditions[strings.ToLower(*wanted)], strings.ToLower(*wanted))
		so, ok := conditions[word]
		if !ok {
			return cli.UsageError("wait: --for=%s: write one of %s", *wanted, strings.Join(slices.Sorted(maps.Keys(conditions)), ", "))
		}
		if err := (&await.Flags{Timeout: *timeout}).Check("wait"); err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		units, err := cli.ResolveUnits(cmd.Context(), client, "wait", args)
		if word == "gone" && api.ExitCode(err) == api.ExitUnknown {
			p.Report.Set(waitResult{Waiting: []unitAnswer{}})
			return nil
		}
		if err != nil {
			return err
		}
		ctx := cmd.Context()
		if *timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, *timeout)
			defer cancel()
		}
		open := map[unit.Name]api.Unit{}
		for _, u := range units {
			open[u.Name] = u
		}
		if err = await.Turns(ctx, client, units); err == nil {
			err = awaitState(ctx, client, open, so)
		}
		reportWaiting(p, open)
		if cmd.Context().Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			var left []string
			for _, name := range slices.Sorted(maps.Keys(open)) {
				left = append(left, fmt.Sprintf("%s (%s)", name, deploy.ActiveState(open[name])))
			}
			return cli.Failure(api.ExitTimeout, "wait: not %s after %v: %s", word, *timeout, strings.Join(left, ", "))
		}
		if err != nil {
			return fmt.Errorf("wait: %w", err)
		}
		return nil
	}
	return cmd
}

// awaitState returns once all units were seen as they should be. Those that weren't stay in open.
// A unit that is destroyed meanwhile is an error, unless that is what is waited for.
func awaitState(ctx context.Context, client *api.Client, open map[unit.Name]api.Unit, so func(api.Unit) bool) error {
	seen := map[unit.Name]bool{} // a control machine may know of a new unit a moment later than another
	updates, stop := await.Follow(ctx, client, slices.Sorted(maps.Keys(open)))
	defer stop()
	tick := time.NewTicker(time.Second) // no event says that a crash is long enough ago
	defer tick.Stop()
	for len(open) > 0 {
		select {
		case <-tick.C:
			maps.DeleteFunc(open, func(name unit.Name, u api.Unit) bool { return seen[name] && so(u) })
		case update, lasts := <-updates:
			if !lasts || update.Err != nil {
				return cmp.Or(update.Err, ctx.Err())
			}
			u := update.Unit
			if _, waits := open[u.Name]; waits {
				open[u.Name] = u
			}
			if so(u) {
				delete(open, u.Name)
			} else if seen[u.Name] && conditions["gone"](u) {
				return cli.Failure(api.ExitUnknown, "%s was destroyed meanwhile", u.Name)
			}
			seen[u.Name] = seen[u.Name] || u.Known
		}
	}
	return nil
}
