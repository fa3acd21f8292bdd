package unitcmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// NewStop builds the command stop.
func NewStop(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "stop UNIT...",
		Short:   "Stop units; they stay loaded on their machines",
		Example: "  clusterctl stop 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		if u.Target == "inactive" && !isInRun(u) {
			return api.Change{}, "Unit %s inactive"
		}
		return api.Change{Name: u.Name, Target: "loaded", Existing: true}, ""
	})
}

// isInRun says that a job is at work. If its timer has started it, its target is still inactive.
func isInRun(u api.Unit) bool {
	works := func(s api.UnitState) bool { return s.Assigned == api.TargetLoaded && s.Active == "activating" }
	return slices.ContainsFunc(u.States, works) || deploy.AwaitsRun(u)
}

// NewRestart builds the command restart.
func NewRestart(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "restart UNIT...",
		Short:   "Stop and start units on their machines",
		Long:    "Stop and start units on their machines. An instance takes the newest text of its\ntemplate, unless it has one of its own. A pattern restarts only units that are launched. A\nunit that you name is launched in any case. A local file is not deployed: use apply.",
		Example: "  clusterctl restart busybox\n  clusterctl restart 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "launched", Restart: true, Existing: true}, ""
	})
}

// NewRecreate builds the restart for compose up --force-recreate, which discards the containers' own files.
func NewRecreate(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{Use: "restart UNIT..."}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "launched", Restart: true, Recreate: true, Existing: true}, ""
	})
}

// NewTryRestart builds the command try-restart.
func NewTryRestart(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "try-restart UNIT...",
		Short:   "Restart units that are running, and skip the others",
		Example: "  clusterctl try-restart 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		if state := deploy.ActiveState(u); state == "inactive" || state == "failed" {
			return api.Change{}, "Unit %s doesn't run, and stays so"
		}
		return api.Change{Name: u.Name, Target: "launched", Restart: true, Existing: true}, ""
	})
}

// NewReloadOrRestart restarts what can't reload.
func NewReloadOrRestart(p *cli.Program) *cobra.Command {
	cmd := NewRestart(p)
	cmd.Use, cmd.Short, cmd.Long = "reload-or-restart UNIT...", "Reload units that have an ExecReload=, and restart the others", ""
	cmd.Example = "  clusterctl reload-or-restart web"
	cmd.Flags().Lookup("dry-run").Hidden = true
	restart := cmd.RunE
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if cmd.Flags().Changed("dry-run") {
			return cli.UsageError("reload-or-restart: it has no --dry-run; use restart --dry-run")
		}
		units, err := cli.ResolveUnits(cmd.Context(), client, cmd.Name(), args)
		if err != nil {
			return err
		}
		var rest []string
		for _, u := range units {
			can, err := canReload(cmd, client, u)
			if err != nil {
				return err
			}
			if len(can) == 0 {
				rest = append(rest, string(u.Name))
			} else if err := remote.SendOrder(cmd.Context(), p, client, can, api.Order{Verb: "reload"}, "reloaded"); err != nil {
				return err
			}
		}
		if len(rest) == 0 {
			return nil
		}
		return restart(cmd, rest)
	})
	return cmd
}

// canReload returns the places of a unit if it can reload in all of them, else none.
func canReload(cmd *cobra.Command, client *api.Client, u api.Unit) ([]remote.Target, error) {
	if deploy.ActiveState(u) != "active" {
		return nil, nil
	}
	all, err := remote.FindTargets(cmd, client, []string{string(u.Name)}, "")
	for _, t := range all {
		var said strings.Builder
		if _, err := client.Order(cmd.Context(), t.Name, t.Machine, api.Order{Verb: "show", Properties: []string{"CanReload"}}, &said); err != nil {
			return nil, fmt.Errorf("%s %s: %w", cmd.Name(), t, err)
		}
		if strings.TrimSpace(said.String()) != "CanReload=yes" {
			return nil, nil
		}
	}
	return all, err
}

// NewUnload builds the command unload.
func NewUnload(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "unload UNIT...",
		Short:   "Stop units and take them off their machines; the cluster still knows them",
		Example: "  clusterctl unload busybox",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "inactive", Existing: true}, ""
	})
}

// NewDestroy builds the command destroy.
func NewDestroy(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:        "destroy UNIT...",
		SuggestFor: []string{"rm", "delete"},
		Short:      "Stop units and remove them from the cluster",
		Long:       "Stop units and remove them from the cluster, and wait until they are gone. This also removes units\nthat a machine has and the cluster doesn't know.\n\n" + purgeHelp,
		Example:    "  clusterctl destroy busybox 'web@*'\n  clusterctl destroy --set shop\n  clusterctl destroy --set pr-42 --purge",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "gone"}, ""
	})
}

const purgeHelp = `With --set and --purge, the application's data goes too, after a question. What other applications
use stays, and so do backups. Volumes that have backups get a last one, and no data is deleted if
that fails. The cluster finishes a purge by itself. See clusterctl help sets.`

// newChange completes the command of a verb for units the cluster knows. The
// change of a unit is empty when there is nothing to do, which is then said.
func newChange(p *cli.Program, cmd *cobra.Command, change func(api.Unit) (api.Change, string)) *cobra.Command {
	wait := await.AddFlags(cmd)
	why := cli.AddMessageFlag(cmd)
	dry := new(bool)
	if verb := cmd.Name(); verb != "try-restart" {
		dry = addPlan(cmd)
	}
	asks, guard := func(context.Context, string, []string, []api.Unit) error { return nil }, cli.Prompt{}
	if verb := cmd.Name(); verb == "stop" || verb == "unload" || verb == "destroy" {
		guard = p.AddPrompt(cmd)
		asks = guard.Units
	}
	cmd.Args = cli.UnitArgs
	verb := cmd.Name()[strings.LastIndexByte(cmd.Name(), '-')+1:] // try-restart promises what restart does
	cmd.RunE = wait.Checked(verb, p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		units, err := cli.ResolveUnits(cmd.Context(), client, verb, args)
		if err != nil {
			return err
		}
		if verb == "restart" {
			warnOfEditedFiles(cmd.Context(), p, client, args, units)
		}
		request := api.Apply{Why: *why}
		var names []unit.Name
		for _, u := range units {
			c, nothing := change(u)
			if verb == "restart" && nothing == "" && u.Target != api.TargetLaunched && !isNamed(args, u.Name) {
				nothing = "Unit %s is not launched, and stays so"
			}
			if nothing != "" {
				fmt.Fprintf(p.Stdout, nothing+"\n", u.Name)
				unitreport.PlanOf(p).Unchanged++
				continue
			}
			request.Changes = append(request.Changes, c)
			names = append(names, u.Name)
		}
		if *dry {
			return update.ShowPlan(cmd.Context(), p, client, verb, request)
		}
		if err := asks(cmd.Context(), verb, args, units); err != nil {
			return err
		}
		return update.Apply(cmd.Context(), p, client, verb, request, names, nil, wait)
	}))
	if verb == "destroy" {
		interrupt := await.AddInterruptFlag(cmd)
		purge := cmd.Flags().Bool("purge", false, "with --set: also delete its volumes, secrets, images and certificates")
		allowNoBackup := cli.AddAllowNoBackup(cmd)
		unitArgs := cmd.Args
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if *purge {
				return cli.UsageError("destroy: --purge removes a whole application; name it with --set NAME")
			}
			return unitArgs(cmd, args)
		}
		appcmd.AddFlag(p, cmd, "destroy all units of this application, and list the volumes and secrets that stay", 0, func(client *api.Client, set string, _ []uint64) error {
			ask := func(names []string) error { return guard.Check(cmd.Context(), verb, "unit", true, names) }
			change := appcmd.Change{Program: p, Client: client, Set: set, Why: *why, DryRun: *dry, Wait: wait}
			change.Interrupt = *interrupt
			if *purge {
				change.Yes = *guard.Yes
				change.AllowNoBackup = *allowNoBackup
				return change.Purge(cmd.Context())
			}
			return change.Destroy(cmd.Context(), ask)
		})
	}
	return cmd
}

// isNamed says whether a unit is among the arguments itself, and not only by a pattern.
func isNamed(args []string, name unit.Name) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		named, err := cli.ParseName(filepath.Base(arg))
		return !cli.IsGlob(arg) && err == nil && named == name
	})
}
