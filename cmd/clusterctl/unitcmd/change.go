package unitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/remote"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

func NewStop(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "stop UNIT...",
		Short:   "Stop units; they stay loaded on their machines",
		Example: "  clusterctl stop 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		if u.Target == "inactive" {
			return api.Change{}, "Unit %s inactive"
		}
		return api.Change{Name: u.Name, Target: "loaded", Existing: true}, ""
	})
}

func NewRestart(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "restart UNIT...",
		Short:   "Stop and start units on their machines",
		Long:    "Stop and start units on their machines. An instance takes the newest text of its\ntemplate, unless it has one of its own. A pattern restarts only units that are launched. A\nunit that you name is launched in any case.",
		Example: "  clusterctl restart busybox\n  clusterctl restart 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "launched", Restart: true, Existing: true}, ""
	})
}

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
	restart := cmd.RunE
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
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
			} else if err := remote.Order(cmd.Context(), p, client, can, api.Order{Verb: "reload"}, "reloaded"); err != nil {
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
	all, err := remote.Everywhere(cmd, client, []string{string(u.Name)}, "")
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

func NewUnload(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:     "unload UNIT...",
		Short:   "Stop units and take them off their machines; the cluster still knows them",
		Example: "  clusterctl unload busybox",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "inactive", Existing: true}, ""
	})
}

func NewDestroy(p *cli.Program) *cobra.Command {
	return newChange(p, &cobra.Command{
		Use:        "destroy UNIT...",
		SuggestFor: []string{"rm", "delete"},
		Short:      "Stop units and remove them from the cluster",
		Long:       "Stop units and remove them from the cluster, and wait until they are gone. This also removes units\nthat a machine has and the cluster doesn't know.",
		Example:    "  clusterctl destroy busybox 'web@*'",
	}, func(u api.Unit) (api.Change, string) {
		return api.Change{Name: u.Name, Target: "gone"}, ""
	})
}

// newChange completes the command of a verb for units the cluster knows. The
// change of a unit is empty when there is nothing to do, which is then said.
func newChange(p *cli.Program, cmd *cobra.Command, change func(api.Unit) (api.Change, string)) *cobra.Command {
	wait := await.AddFlags(cmd)
	why := cli.AddMessageFlag(cmd)
	dry := new(bool)
	if verb := cmd.Name(); verb == "unload" || verb == "destroy" { // the others move nothing
		dry = addPlan(cmd)
	}
	asks := func(context.Context, string, []string, []api.Unit) error { return nil }
	if verb := cmd.Name(); verb == "stop" || verb == "unload" || verb == "destroy" {
		asks = p.AddGuard(cmd).Units
	}
	cmd.Args = cli.UnitArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		verb := cmd.Name()[strings.LastIndexByte(cmd.Name(), '-')+1:] // try-restart promises what restart does
		if err := wait.Check(verb); err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		units, err := cli.ResolveUnits(cmd.Context(), client, verb, args)
		if err != nil {
			return err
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
				continue
			}
			request.Changes = append(request.Changes, c)
			names = append(names, u.Name)
		}
		if *dry {
			return plan(cmd.Context(), p, client, verb, request)
		}
		if err := asks(cmd.Context(), verb, args, units); err != nil {
			return err
		}
		return Apply(cmd.Context(), p, client, verb, request, names, nil, wait)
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

// Apply sends a request and, unless wait says otherwise, waits until the units of
// the names have reached what the verb promises; those without a name in names
// are submitted only. Notes about a unit's text name its file, if it has one in
// files.
func Apply(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply, names []unit.Name, files map[unit.Name]string, wait *await.Flags) error {
	if len(request.Changes) == 0 {
		return nil
	}
	applied, err := client.Apply(ctx, request)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, explainVersionSkew(ctx, client, CutOff(ctx, client, request, err)))
	}
	noteApplied(p, applied, files)
	if verb == "start" {
		noteOutdated(p, applied.Units, false)
	}
	for _, c := range request.Changes {
		if c.Name.IsTemplate() && c.File != "" && c.Replace {
			noteInstances(ctx, p, client, verb, c, files[c.Name])
		}
	}
	var goals []deploy.Goal
	for i, name := range names {
		if name == "" {
			fmt.Fprintf(p.Stdout, "Unit %s submitted\n", request.Changes[i].Name)
			continue
		}
		g := deploy.Goal{Verb: verb, Name: name}
		target := "inactive"
		if i < len(applied.Units) {
			g.Generation = applied.Units[i].Generation
			target = cmp.Or(applied.Units[i].Target, target)
		}
		if goals = append(goals, g); wait == nil {
			fmt.Fprintf(p.Stdout, "Unit %s %s\n", name, target)
		}
	}
	switch {
	case wait == nil:
		return nil
	case wait.NoBlock:
		for _, g := range goals {
			fmt.Fprintf(p.Stdout, "Triggered unit %s %s\n", g.Name, verb)
		}
		return nil
	}
	return await.Wait(ctx, p, client, verb, goals, wait.Timeout)
}

// noteApplied prints the notes about units' texts.
func noteApplied(p *cli.Program, applied api.Applied, files map[unit.Name]string) {
	for _, n := range applied.Notes {
		name, rest, _ := strings.Cut(n, ":")
		if file, ok := files[unit.Name(name)]; ok {
			n = file + ":" + rest
		}
		p.Note("clusterctl: note: %s", n)
	}
}

// explainVersionSkew adds the likely cause when a half-upgraded cluster refuses texts that
// passed the checks here.
func explainVersionSkew(ctx context.Context, client *api.Client, err error) error {
	if api.ExitCode(err) != api.ExitUsage {
		return err
	}
	list, unknown := client.MachinesUncounted(ctx)
	if unknown != nil {
		return err
	}
	return errors.Join(err, otherRelease(list.Machines, release.Version()))
}

// otherRelease says that the leading control machine has a different release from this
// program.
func otherRelease(machines []api.Machine, here string) error {
	for _, m := range machines {
		if m.Leader && m.Software != "" && m.Software != here {
			return cli.Failure(api.ExitUsage, "%s has clusterd %s, and this is clusterctl %s: if clusterd is older, upgrade the control machines first", output.MachineName(m), m.Software, here)
		}
	}
	return nil
}
