package machinecmd

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/whatif"
	"github.com/clusterd/clusterd/registry/api"
)

func newMachineRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove MACHINE...",
		Short: "Remove permanently lost machines from the cluster",
		Long: `Remove permanently lost machines from the cluster.

Their units move to other machines; those with named volumes start there with empty ones, as the
data is lost to the cluster. status shows such units until clusterctl volume acknowledge.
A removed machine can come back with clusterd join TOKEN.
Drain a machine that is alive first, and stop its clusterd; with --force it is removed anyway, and
its units keep running there while they also start elsewhere. A control machine always needs --force
while it is alive: leave clusterd running there until it is removed, since etcd needs it.` + cli.MachineLong,
		Example: "  clusterctl machine remove 113f16a7",
		Args:    cli.MachineArgs,
	}
	r := &removal{Program: p}
	cmd.Flags().BoolVar(&r.force, "force", false, "remove a machine even if it is alive")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "don't ask for confirmation when data would be lost")
	dry := addDryRun(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *dry {
			return r.foresee(cmd.Context(), args)
		}
		return eachMachine(p, r.remove)(cmd, args)
	}
	return cmd
}

// removal is one machine remove command.
type removal struct {
	*cli.Program
	force, yes bool
}

// plan returns what would come of removing machines, or the error that refuses it.
func (r *removal) plan(ctx context.Context, client *api.Client, machines ...api.Machine) (api.Prospect, error) {
	s := lost(machines) // all that an older control machine can foresee
	s.RemoveMachines, s.Force = s.Lose, r.force
	return client.Simulate(ctx, s)
}

func (r *removal) foresee(ctx context.Context, args []string) error {
	const verb = "machine remove"
	client, err := r.Client()
	if err != nil {
		return err
	}
	machines, err := machines(ctx, r.Program, client, verb, args)
	if err != nil {
		return err
	}
	all, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	prospect, err := r.plan(ctx, client, machines...)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	if len(prospect.Removed) == 0 {
		r.Note("clusterctl: warning: the control machine is too old to simulate a removal; this is what would happen if the machines were only lost, and their volumes kept")
	}
	for _, m := range machines {
		if lost := lostData(ctx, client, prospect, m); lost != "" {
			fmt.Fprintf(r.Stdout, "The data on %s would be lost, and its units would start elsewhere without it: %s\n", output.MachineName(m), lost)
		}
	}
	whatif.Print(r.Program, prospect, all.Machines, "No unit would move")
	return nil
}

func (r *removal) remove(ctx context.Context, client *api.Client, m api.Machine) error {
	had, err := client.MachineUnits(ctx, m.ID)
	if err != nil {
		return err
	}
	prospect, err := r.plan(ctx, client, m)
	// A removal needs no engine, so errors of the simulation itself don't stop it.
	if api.ExitCode(err) == api.ExitFailed {
		if _, failsAlways := client.Simulate(ctx, api.Scenario{}); failsAlways == nil {
			return err
		}
	}
	if err := r.agreeToLose(ctx, m, lostData(ctx, client, prospect, m)); err != nil {
		return err
	}
	gone, err := client.RemoveMachine(ctx, m.ID, r.force)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.Stdout, "Machine %s removed\n", output.MachineName(m))
	noteHomeless(r.Program, had.Units, m)
	if m.State == api.StateAlive || m.State == api.StateSuspect {
		r.Note("clusterctl: note: %s was %s: its units keep running until it is turned off, or joins again", output.MachineName(m), m.State)
	}
	if gone.Leaving {
		r.Note("clusterctl: note: etcd may still need %s for a moment: turn it off when systemctl status clusterd there says that it should join again", output.MachineName(m))
	}
	return nil
}

// lostData lists the data that is given up with a machine; empty if no unit would miss any.
func lostData(ctx context.Context, client *api.Client, prospect api.Prospect, m api.Machine) string {
	lost := prospect.Lost
	if len(prospect.Removed) == 0 { // without a plan, every volume counts
		list, _ := client.Volumes(ctx) // the oldest control machines know of no volumes
		for _, v := range list.Volumes {
			lost = append(lost, api.DataProblem{Volume: v.Name, Units: v.Units, Bytes: v.Bytes, From: &api.MachineName{Machine: v.Machine}})
		}
	}
	var texts []string
	for _, l := range lost {
		if l.From.Machine != m.ID {
			continue
		}
		text := l.Volume
		if len(l.Units) > 0 {
			text += " of " + string(l.Units[0])
		}
		if l.Bytes > 0 {
			text += ", " + output.Size(l.Bytes)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

// agreeToLose says which data is given up, and asks whether that is meant.
func (r *removal) agreeToLose(ctx context.Context, m api.Machine, lost string) error {
	if lost == "" {
		return nil
	}
	r.Note("clusterctl: note: the data on %s is lost, and its units start elsewhere without it: %s", output.MachineName(m), lost)
	if r.yes || !output.IsTerminal(os.Stdin) {
		return nil
	}
	err := r.Confirm(ctx, "machine remove", "Remove "+output.MachineName(m)+"?")
	if api.ExitCode(err) == api.ExitFailed {
		return cli.Failure(api.ExitFailed, "nothing is changed") // the caller names the machine
	}
	return err
}
