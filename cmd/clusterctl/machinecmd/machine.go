package machinecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

func NewMachine(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "machine",
		Short:   "Show machines, and change how the cluster uses them",
		Example: "  clusterctl machine drain m2",
	})
	yes, no := true, false
	cmd.AddCommand(newMachineShow(p))
	for _, changing := range []*cobra.Command{
		newMachineSettings(p, &cobra.Command{
			Use: "cordon MACHINE...", Short: "Place no further units on machines",
			Long:    "Place no further units on machines; their current units stay." + cli.MachineLong,
			Example: "  clusterctl machine cordon m2\n  clusterctl machine cordon rack=7",
		}, api.SettingsChange{Cordon: &yes}, "cordoned"),
		newMachineSettings(p, &cobra.Command{
			Use: "uncordon MACHINE...", Short: "Place units on machines again",
			Long: "Place units on cordoned machines again. To end a drain, use clusterctl machine restore." + cli.MachineLong, Example: "  clusterctl machine uncordon m2",
		}, api.SettingsChange{Cordon: &no}, "uncordoned"),
		newMachineDrain(p),
		newMachineRestore(p),
		newMachineSet(p), newMachineUnset(p), newMachineReset(p),
		newMachinePromote(p), newMachineDemote(p), newMachineReboot(p), newMachineConfirmDead(p), newMachineRemove(p),
	} {
		cmd.AddCommand(cli.With(cli.TakesReason, changing))
	}
	return cmd
}

func newMachineConfirmDead(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "confirm-dead MACHINE...",
		Short: "Confirm that missing machines are dead, so that their units move at once",
		Long: `Confirm that machines which have lost their lease are dead, so that their units move at once:
without waiting for the grace period or AwayLimit=, and also while so many machines are missing that
nothing moves. Only these machines' units move; the cluster still waits for other missing machines.

Turn the machine off first. If it still runs, its units run twice until it is back in the cluster.
A machine that comes back is used as before.` + cli.MachineLong,
		Example: "  clusterctl machine confirm-dead m3 m4",
		Args:    cli.MachineArgs,
	}
	dry := addDryRun(cmd)
	missing := func(m api.Machine) error {
		if m.State == api.StateAlive || m.State == api.StateSuspect {
			return cli.Failure(api.ExitFailed, "it is %s, and nothing was changed; turn it off first, or move its units away: clusterctl machine drain %s", m.State, output.MachineName(m))
		}
		return nil
	}
	do := eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
		had, err := client.MachineUnits(ctx, m.ID)
		if err != nil {
			return err
		}
		if err := client.ConfirmDead(ctx, m.ID); err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "Machine %s confirmed dead\n", output.MachineName(m))
		noteHomeless(p, had.Units, m)
		return nil
	}, missing)
	cmd.RunE = orForesee(p, dry, lost, do, missing)
	return cmd
}

// noteHomeless says what happens to the units of a machine that is gone.
func noteHomeless(p *cli.Program, units []api.Unit, m api.Machine) {
	move := 0
	for _, u := range units {
		if s := u.On(m.ID); !u.Global && (s.Assigned == "loaded" || s.Assigned == "launched") {
			move++
		}
	}
	if move > 0 {
		p.Note("clusterctl: note: %s off %s now; to see where: clusterctl list-units", output.Plural(move, "unit moves", "units move"), output.MachineName(m))
	}
}

func newMachineSettings(p *cli.Program, cmd *cobra.Command, change api.SettingsChange, done string) *cobra.Command {
	cmd.Args = cli.MachineArgs
	cmd.RunE = eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
		if err := client.SetMachine(ctx, m.ID, change); err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "Machine %s %s\n", output.MachineName(m), done)
		if m.Drain && change.Drain == nil {
			p.Note("clusterctl: note: %s is still being drained; to end that: clusterctl machine restore %s", output.MachineName(m), output.MachineName(m))
		}
		return nil
	})
	return cmd
}

// eachMachine finds and checks all machines before it does anything to the first.
func eachMachine(p *cli.Program, do func(context.Context, *api.Client, api.Machine) error, checks ...machineCheck) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		verb := "machine " + cmd.Name()
		client, err := p.Client()
		if err != nil {
			return err
		}
		machines, err := machines(cmd.Context(), p, client, verb, args)
		if err != nil {
			return err
		}
		if err := checkMachines(verb, machines, checks); err != nil {
			return err
		}
		for _, m := range machines {
			if err := do(cmd.Context(), client, m); err != nil {
				return fmt.Errorf("%s %s: %w", verb, output.MachineName(m), err)
			}
		}
		return nil
	}
}

// machineCheck returns an error for a machine that a command does not apply to.
type machineCheck func(api.Machine) error

func checkMachines(verb string, machines []api.Machine, checks []machineCheck) error {
	for _, m := range machines {
		for _, check := range checks {
			if err := check(m); err != nil {
				return fmt.Errorf("%s %s: %w", verb, output.MachineName(m), err)
			}
		}
	}
	return nil
}

// machines returns the current state of the machines that arguments mean, for changing them.
func machines(ctx context.Context, p *cli.Program, client *api.Client, verb string, args []string) ([]api.Machine, error) {
	list, err := client.Machines(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	if list.Stale > 0 {
		return nil, cli.Failure(api.ExitNoAnswer, "%s: the registry does not answer, and nothing was changed; a majority of the control machines must be up", verb)
	}
	chosen, err := cli.ChooseMachines(list.Machines, verb, args)
	if err != nil {
		return nil, err
	}
	for _, arg := range args {
		if err := cli.CheckIDPrefix(verb, arg, chosen...); err != nil {
			return nil, err
		}
	}
	return chosen, nil
}
