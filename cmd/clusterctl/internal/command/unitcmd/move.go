package unitcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
)

// NewMove builds the command move.
func NewMove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move UNIT MACHINE",
		Short: "Move a unit to a machine, once",
		Long: `Move a unit to a machine, and wait until it runs there. It stops on the old machine
first, unless it has UpdateOrder=start-first. If the machine can't take the unit, nothing
changes and the reasons are printed.

The unit may move again later. To tie it to a machine, write MachineID= into its file.`,
		Example: "  clusterctl move web@3 m2",
		Args:    cli.ArgsBetween(2, 2, takes("it takes a unit and a machine")),
	}
	wait := await.AddFlags(cmd)
	dry := cli.AddDryRun(cmd)
	cmd.RunE = wait.Checked("move", func(cmd *cobra.Command, args []string) error {
		name, err := cli.ParseName(args[0])
		if err != nil {
			return fmt.Errorf("move: %w", err)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		to, err := cli.FindMachineToChange(cmd.Context(), client, "move", args[1])
		if err != nil {
			return err
		}
		before, err := client.Unit(cmd.Context(), name)
		if err != nil {
			return fmt.Errorf("move: %w", err)
		}
		if s := before.On(to.ID); s != nil && before.Wish == nil && (s.Assigned == "loaded" || s.Assigned == "launched") && !before.Global && !before.Overlay {
			p.Report.Unchanged()
			fmt.Fprintf(p.Stdout, "Unit %s is on %s already\n", name, s.Called())
			return nil
		}
		if *dry {
			return planMove(cmd.Context(), p, client, name, to)
		}
		return moveUnit(cmd.Context(), p, client, name, api.MachineName{Machine: to.ID, Hostname: to.Hostname}, wait)
	})
	return cmd
}

// takes describes a wrong number of arguments, after saying which are wanted.
func takes(wanted string) func(int) string {
	return func(n int) string { return wanted + ", and " + output.Plural(n, "word is", "words are") + " given" }
}

// moveUnit asks for a unit to move, and waits until it has.
func moveUnit(
	ctx context.Context, p *cli.Program, client *api.Client, name unit.Name, to api.MachineName, wait *await.Flags,
) error {
	asked, err := client.Move(ctx, name, to.Machine)
	if err != nil {
		return err
	}
	goal := deploy.Goal{
		Verb: deploy.VerbMove, Name: name, Generation: asked.Generation, To: to.Machine, Revision: asked.Revision,
	}
	err = wait.Wait(ctx, p, client, "move", goal)
	if isDeclined := cli.ExitCode(err) == api.ExitUnplaced; !isDeclined {
		reportMove(p, name, output.HostOf(to))
	}
	return err
}

func reportMove(p *cli.Program, name unit.Name, to string) {
	p.Report.Changed(cli.Change{Kind: "unit", Name: string(name), Action: "move", Machine: to})
}

// planMove is the dry run of move. It also names the units that would follow.
func planMove(ctx context.Context, p *cli.Program, client *api.Client, name unit.Name, to api.Machine) error {
	prospect, err := rpc.Do(ctx, client, rpc.At(unitcalls.DryRunMoveCall, string(name)),
		api.MoveRequest{Machine: string(to.ID)})
	if err != nil {
		return err
	}
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("move: %w", err)
	}
	reportMove(p, name, output.MachineName(to))
	whatif.Print(p, prospect, list.Machines, "No unit would move")
	return nil
}

// NewRebalance builds the command rebalance.
func NewRebalance(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Move units until all machines have about the same number",
		Long: `Separate the instances of each template, and then move units until all machines have about
the same number. This helps after maintenance or with a new machine, since units don't move
by themselves. First the command shows what would move, and asks. Then units move one after
the other. MinAvailable= is respected, and the last instance that serves is not stopped.

Global units stay where they are, and so do units that must be with others or with their
data.`,
		Example: "  clusterctl rebalance --dry-run\n  clusterctl rebalance --yes",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	dry := cmd.Flags().Bool("dry-run", false, "show which units would move, and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	timeout := cmd.Flags().Duration("timeout", 0, "how long to wait for each unit, such as 1m; 0: no limit")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		steps, names, err := planRebalance(cmd.Context(), client)
		if err != nil {
			return fmt.Errorf("rebalance: %w", err)
		}
		whatif.Report(p, api.Prospect{Moves: steps}, names)
		if len(steps) == 0 {
			fmt.Fprintln(p.Stdout, "No unit would move: all machines have about the same number of units, or their units must stay")
			return nil
		}
		for _, s := range steps {
			if s.Reason != "" {
				s.Reason = ", " + s.Reason
			}
			fmt.Fprintf(p.Stdout, "Unit %s would move from %s to %s%s\n", s.Unit, names[s.From[0]], names[s.To[0]], s.Reason)
		}
		if *dry {
			for _, s := range steps {
				reportMove(p, s.Unit, names[s.To[0]])
			}
			return nil
		}
		if !*yes {
			if err := p.Confirm(cmd.Context(), "rebalance", "Do that?"); err != nil {
				return err
			}
		}
		var errs []error
		for _, s := range steps { // a unit that can't move doesn't block the others
			to := api.MachineName{Machine: s.To[0], Hostname: names[s.To[0]]}
			err := moveUnit(cmd.Context(), p, client, s.Unit, to, &await.Flags{Timeout: *timeout})
			if errs = append(errs, err); cmd.Context().Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	})
	return cmd
}

// planRebalance asks the engine for the moves, and for the names of their machines.
func planRebalance(ctx context.Context, client *api.Client) ([]api.Move, map[registry.MachineID]string, error) {
	machines, err := client.MachinesUncounted(ctx)
	if err != nil {
		return nil, nil, err
	}
	if machines.Stale > 0 {
		return nil, nil, cli.Failure(api.ExitNoAnswer, "the cluster store does not answer, and nothing was changed; a majority of the control machines must be up")
	}
	prospect, err := client.Simulate(ctx, api.Scenario{Rebalance: true})
	return prospect.Moves, output.NamesByID(machines.Machines), err
}
