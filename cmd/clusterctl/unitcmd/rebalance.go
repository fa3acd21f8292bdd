package unitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

func NewRebalance(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Move units until all machines have about as many",
		Long: `Move units until all machines have about as many. This helps after maintenance, since
units don't move back by themselves. First the command shows what would move, and asks.
Then units move one after the other, and MinAvailable= holds.

Global units stay where they are, and so do units that must be with others or with their
data.`,
		Example: "  clusterctl rebalance --dry-run\n  clusterctl rebalance --yes",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	dry := cmd.Flags().Bool("dry-run", false, "say which units would move, and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	timeout := cmd.Flags().Duration("timeout", 0, "how long to wait for each unit, such as 1m; 0: no limit")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		steps, err := balanced(cmd.Context(), client)
		if err != nil {
			return fmt.Errorf("rebalance: %w", err)
		}
		if len(steps) == 0 {
			fmt.Fprintln(p.Stdout, "No unit would move: all machines have about as many, or their units must stay")
			return nil
		}
		for _, s := range steps {
			fmt.Fprintf(p.Stdout, "Unit %s would move from %s to %s\n", s.unit, output.MachineName(s.from), output.MachineName(s.to))
		}
		if *dry {
			return nil
		}
		if !*yes {
			if err := p.Confirm(cmd.Context(), "rebalance", "Do that?"); err != nil {
				return err
			}
		}
		var errs []error
		for _, s := range steps { // a unit that can't move doesn't block the others
			asked, err := client.Move(cmd.Context(), s.unit, s.to.ID)
			if err == nil {
				g := deploy.Goal{Verb: "move", Name: s.unit, Generation: asked.Generation, To: s.to.ID, Revision: asked.Revision}
				err = await.Wait(cmd.Context(), p, client, "move", []deploy.Goal{g}, *timeout)
			}
			if errs = append(errs, err); cmd.Context().Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	})
	return cmd
}

// balanced asks for units and machines, and plans.
func balanced(ctx context.Context, client *api.Client) ([]shift, error) {
	units, err := client.Units(ctx)
	if err != nil {
		return nil, err
	}
	machines, err := client.MachinesUncounted(ctx)
	if err != nil {
		return nil, err
	}
	if units.Stale > 0 || machines.Stale > 0 {
		return nil, cli.Failure(api.ExitNoAnswer, "the registry does not answer, and nothing was changed; a majority of the control machines must be up")
	}
	var failed error
	steps := balance(units.Units, machines.Machines, func(u unit.Name, after []shift) (fits []registry.MachineID) {
		if failed != nil {
			return nil
		}
		ask := api.ExplainRequest{Unit: u}
		for _, s := range after {
			ask.After = append(ask.After, api.Move{Unit: s.unit, To: []registry.MachineID{s.to.ID}})
		}
		e, err := client.Explain(ctx, ask)
		if err != nil {
			failed = err
		}
		if err != nil || len(e.With) > 0 {
			return nil
		}
		for _, m := range e.Machines {
			if len(m.Reasons) == 0 {
				fits = append(fits, m.Machine)
			}
		}
		return fits
	})
	return steps, failed
}

// shift is one unit's way to another machine.
type shift struct {
	unit     unit.Name
	from, to api.Machine
}

// balance plans which units move until no machine that takes units has two more than
// another, as far as they fit there. fits says where a unit could go after some steps.
func balance(units []api.Unit, machines []api.Machine, fits func(u unit.Name, after []shift) []registry.MachineID) (steps []shift) {
	open := map[registry.MachineID]api.Machine{}
	has := map[registry.MachineID][]unit.Name{}
	load := map[registry.MachineID]int{}
	for _, m := range machines {
		if m.State == api.StateAlive && !m.Cordon && !m.Drain {
			open[m.ID] = m
		}
	}
	for _, u := range units {
		for _, s := range u.States {
			if s.Assigned != api.TargetLaunched && s.Assigned != api.TargetLoaded || u.Global || s.Follows {
				continue
			}
			if load[s.Machine]++; len(u.States) == 1 && u.Pending == nil && u.Wish == nil && u.Rollout == nil {
				has[s.Machine] = append(has[s.Machine], u.Name)
			}
		}
	}
	type answer struct {
		machines []registry.MachineID
		steps    int // that were planned when it was given
	}
	known := map[unit.Name]answer{}
	takes := func(m registry.MachineID, u unit.Name) bool {
		// An earlier yes is asked again, because the steps since may have taken the place. An
		// earlier no stands, or each step would ask about every unit.
		if a, asked := known[u]; !asked || a.steps < len(steps) && slices.Contains(a.machines, m) {
			known[u] = answer{fits(u, steps), len(steps)}
		}
		return slices.Contains(known[u].machines, m)
	}
	for {
		ids := slices.SortedFunc(maps.Keys(open), func(a, b registry.MachineID) int {
			return cmp.Or(load[a]-load[b], cmp.Compare(a, b))
		})
		step, ok := nextShift(ids, has, load, takes)
		if !ok {
			return steps
		}
		from, to := step.from.ID, step.to.ID
		steps = append(steps, shift{step.unit, open[from], open[to]})
		has[from] = slices.DeleteFunc(has[from], func(u unit.Name) bool { return u == step.unit })
		load[from]--
		load[to]++ // it isn't moved again from there
	}
}

// nextShift finds a unit to move from a machine with the most units to one with the
// fewest. The machines are sorted by their number of units.
func nextShift(ids []registry.MachineID, has map[registry.MachineID][]unit.Name, load map[registry.MachineID]int, takes func(registry.MachineID, unit.Name) bool) (shift, bool) {
	for _, from := range slices.Backward(ids) {
		for _, to := range ids {
			if load[from]-load[to] < 2 {
				break
			}
			for _, u := range has[from] {
				if takes(to, u) {
					return shift{u, api.Machine{ID: from}, api.Machine{ID: to}}, true
				}
			}
		}
	}
	return shift{}, false
}
