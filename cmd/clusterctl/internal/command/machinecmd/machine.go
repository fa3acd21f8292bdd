package machinecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/upgradecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// NewMachine builds the command machine.
func NewMachine(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "machine",
		Short:   "Show machines, and change how the cluster uses them",
		Example: "  clusterctl machine drain m2",
	})
	cmd.AddCommand(newMachineAdd(p), upgradecmd.New(p), newMachineShow(p))
	for _, changing := range []*cobra.Command{
		newMachineSettings(p, &cobra.Command{
			Use: "cordon MACHINE...", Short: "Place no further units on machines",
			Long:    "Place no further units on machines; their current units stay." + cli.MachineLong,
			Example: "  clusterctl machine cordon m2\n  clusterctl machine cordon rack=7",
		}, api.SettingsChange{Cordon: new(true)}, "cordoned"),
		newMachineSettings(p, &cobra.Command{
			Use: "uncordon MACHINE...", Short: "Place units on machines again",
			Long: "Place units on cordoned machines again. To end a drain, use clusterctl machine restore." + cli.MachineLong, Example: "  clusterctl machine uncordon m2",
		}, api.SettingsChange{Cordon: new(false)}, "uncordoned"),
		newMachineDrain(p),
		newMachineRestore(p),
		newMachineSet(p), newMachineUnset(p), newMachineReset(p),
		newMachinePromote(p), newMachineDemote(p), newMachineReboot(p), newMachineConfirmDead(p), newMachineRemove(p),
		newMachineRotateKeys(p),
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
A volume whose last standby was there takes writes on one machine, until it has a standby again.

Turn the machine off first. If it still runs, its units run twice until it is back in the cluster.
A machine that comes back is used as before.` + cli.MachineLong,
		Example: "  clusterctl machine confirm-dead m3 m4",
		Args:    cli.MachineArgs,
	}
	dry := addDryRun(cmd)
	missing := func(m api.Machine) error {
		if !deploy.OutOfReach(m.State) {
			return cli.Failure(api.ExitFailed, "it is %s, and nothing was changed; turn it off first, or move its units away: clusterctl machine drain %s", m.State, m.Called())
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
		reportMachines(p, "confirm-dead", m)
		fmt.Fprintf(p.Stdout, "Machine %s confirmed dead\n", m.Called())
		noteMovingUnits(p, had.Units, m)
		return nil
	}, missing)
	cmd.RunE = orPreview(p, dry, lost, do, missing)
	return cmd
}

// noteMovingUnits says what happens to the units of a machine that is gone.
func noteMovingUnits(p *cli.Program, units []api.Unit, m api.Machine) {
	move := 0
	for _, u := range units {
		if s := u.On(m.ID); !u.Global && !u.Overlay && (s.Assigned == "loaded" || s.Assigned == "launched") {
			move++
		}
	}
	if move > 0 {
		p.Note("clusterctl: note: %s off %s now, unless data or a rule holds them; to see where: clusterctl list-units", output.Plural(move, "unit moves", "units move"), m.Called())
	}
}

func newMachineSettings(p *cli.Program, cmd *cobra.Command, change api.SettingsChange, done string) *cobra.Command {
	cmd.Args = cli.MachineArgs
	cmd.RunE = eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
		if err := client.SetMachine(ctx, m.ID, change); err != nil {
			return err
		}
		reportMachines(p, cmd.Name(), m)
		fmt.Fprintf(p.Stdout, "Machine %s %s\n", m.Called(), done)
		if m.Drain && change.Drain == nil {
			p.Note("clusterctl: note: %s is still being drained; to end that: clusterctl machine restore %s", m.Called(), m.Called())
		}
		return nil
	})
	return cmd
}

// runFunc is a command's RunE.
type runFunc = func(*cobra.Command, []string) error

// withMachines makes a command's RunE of a function that changes the machines that the arguments mean.
func withMachines(p *cli.Program, run func(*cobra.Command, *api.Client, []string, []api.Machine) error) runFunc {
	return p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		machines, err := currentMachines(cmd.Context(), client, "machine "+cmd.Name(), args)
		if err != nil {
			return err
		}
		return run(cmd, client, args, machines)
	})
}

// eachMachine finds and checks all machines before it does anything to the first.
func eachMachine(p *cli.Program, do func(context.Context, *api.Client, api.Machine) error, checks ...machineCheck) runFunc {
	return withMachines(p, func(cmd *cobra.Command, client *api.Client, _ []string, machines []api.Machine) error {
		verb := "machine " + cmd.Name()
		if err := forMachines(verb, machines, checks...); err != nil {
			return err
		}
		return forMachines(verb, machines, func(m api.Machine) error { return do(cmd.Context(), client, m) })
	})
}

// machineCheck returns an error for a machine that a command does not apply to.
type machineCheck func(api.Machine) error

// forMachines calls the functions for one machine after the other, up to the first error.
func forMachines(verb string, machines []api.Machine, checks ...machineCheck) error {
	for _, m := range machines {
		for _, check := range checks {
			if err := check(m); err != nil {
				return fmt.Errorf("%s %s: %w", verb, m.Called(), err)
			}
		}
	}
	return nil
}

// currentMachines returns the current state of the machines that arguments mean, for changing them.
func currentMachines(ctx context.Context, client *api.Client, verb string, args []string) ([]api.Machine, error) {
	list, err := client.Machines(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	if list.Stale > 0 {
		return nil, cli.Failure(api.ExitNoAnswer, "%s: the cluster store does not answer, and nothing was changed; a majority of the control machines must be up", verb)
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

func addDryRun(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "show which units would move, and change nothing")
}

// withSettings is the scenario in which machines' settings change.
func withSettings(machines []api.Machine, change api.SettingsChange) api.Scenario {
	s := api.Scenario{Settings: map[registry.MachineID]api.SettingsChange{}}
	for _, m := range machines {
		s.Settings[m.ID] = change
	}
	return s
}

// drained is the scenario in which machines are drained.
func drained(machines []api.Machine) api.Scenario {
	return withSettings(machines, api.SettingsChange{Drain: new(true)})
}

// lost is the scenario in which machines are lost.
func lost(machines []api.Machine) api.Scenario {
	return api.Scenario{Lose: idsOf(machines)}
}

func idsOf(machines []api.Machine) []registry.MachineID {
	return output.Map(machines, func(m api.Machine) registry.MachineID { return m.ID })
}

// orPreview makes a command's RunE that calls do, or with dry set prints which units would
// move in the scenario.
func orPreview(p *cli.Program, dry *bool, scenario func([]api.Machine) api.Scenario, do runFunc, checks ...machineCheck) runFunc {
	return p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if !*dry {
			return do(cmd, args)
		}
		verb := "machine " + cmd.Name()
		list, err := client.MachinesUncounted(cmd.Context())
		if err != nil {
			return fmt.Errorf("%s: %w", verb, err)
		}
		machines, err := cli.ChooseMachines(list.Machines, verb, args)
		if err != nil {
			return err
		}
		if err := forMachines(verb, machines, checks...); err != nil {
			return err
		}
		prospect, err := client.Simulate(cmd.Context(), scenario(machines))
		if err != nil {
			return fmt.Errorf("%s: %w", verb, err)
		}
		reportMachines(p, cmd.Name(), machines...)
		whatif.Print(p, prospect, list.Machines, "No unit would move")
		if cmd.Name() == "drain" {
			noteTiedInstances(cmd.Context(), p, client, machines)
			whatif.NoteDrainedPrimaries(cmd.Context(), p, client, machines)
			whatif.NotePauses(cmd.Context(), p, client, machines...)
		}
		return nil
	})
}

// noteDrawbacks warns of the units that move away from their directories, or to a used port, in a scenario.
func noteDrawbacks(ctx context.Context, p *cli.Program, client *api.Client, s api.Scenario) {
	prospect, _ := client.Simulate(ctx, s) // status shows them afterwards in any case
	for _, m := range prospect.Moves {
		if drawbacks := whatif.Drawbacks(m); drawbacks != "" {
			p.Note("clusterctl: warning: %s moves%s", m.Unit, drawbacks)
		}
	}
}
