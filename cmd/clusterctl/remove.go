package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
)

func newMachineRemove(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove MACHINE...",
		Short: "Take machines that are gone for good out of the cluster",
		Long: `Take machines that are gone for good out of the cluster.

Their units move to other machines; those with named volumes start there with empty ones, as the data
is lost to the cluster. status shows such units until clusterctl volume acknowledge.
A removed machine can come back with clusterd join TOKEN.
Drain a machine that is alive first, and stop its clusterd; with --force it is removed all the same,
and what runs there goes on running while it is started elsewhere. A control machine always takes
--force while it is alive: leave clusterd running there until it is removed, since etcd needs it.` + machineLong,
		Example: "  clusterctl machine remove 113f16a7",
		Args:    machineArgs,
	}
	r := &removal{program: p}
	cmd.Flags().BoolVar(&r.force, "force", false, "remove one that is alive, too")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "don't ask before data is given up")
	dry := addDryRun(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *dry {
			return r.foresee(cmd.Context(), args)
		}
		return p.eachMachine(r.remove)(cmd, args)
	}
	return cmd
}

// removal is one machine remove command.
type removal struct {
	*program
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
	client, err := r.client()
	if err != nil {
		return err
	}
	defer client.Close()
	machines, err := r.machines(ctx, client, verb, args)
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
		r.note("clusterctl: warning: the control machine is too old to foresee a removal; this is what would happen if the machines were only lost, and their volumes kept")
	}
	for _, m := range machines {
		if lost := lostData(ctx, client, prospect, m); lost != "" {
			fmt.Fprintf(r.stdout, "The data on %s would be lost, and its units would start elsewhere without it: %s\n", called(m), lost)
		}
	}
	r.printProspect(prospect, all.Machines, "No unit would move")
	return nil
}

func (r *removal) remove(ctx context.Context, client *api.Client, m api.Machine) error {
	had, err := client.MachineUnits(ctx, m.ID)
	if err != nil {
		return err
	}
	prospect, err := r.plan(ctx, client, m)
	// A removal needs no engine, so errors of the simulation itself don't stop it.
	if api.ExitCode(err) == api.ExitFailed && !strings.HasPrefix(err.Error(), "simulate:") && api.IDOf(err) != api.OlderClusterd {
		return err
	}
	if err := r.agreeToLose(ctx, m, lostData(ctx, client, prospect, m)); err != nil {
		return err
	}
	gone, err := client.RemoveMachine(ctx, m.ID, r.force)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.stdout, "Machine %s removed\n", called(m))
	r.noteHomeless(had.Units, m)
	if m.State == api.StateAlive || m.State == api.StateSuspect {
		r.note("clusterctl: note: %s was %s: its units keep running until it is turned off, or joins again", called(m), m.State)
	}
	if gone.Leaving {
		r.note("clusterctl: note: etcd may still need %s for a moment: turn it off when systemctl status clusterd there says that it should join again", called(m))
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
			text += ", " + size(l.Bytes)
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
	r.note("clusterctl: note: the data on %s is lost, and its units start elsewhere without it: %s", called(m), lost)
	if r.yes || !isTerminal(os.Stdin) {
		return nil
	}
	err := r.agree(ctx, "machine remove", "Remove "+called(m)+"?")
	if api.ExitCode(err) == api.ExitFailed {
		return failure(api.ExitFailed, "nothing is changed") // the caller names the machine
	}
	return err
}
