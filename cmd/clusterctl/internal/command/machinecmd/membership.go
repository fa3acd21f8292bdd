package machinecmd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newMachinePromote(p *cli.Program) *cobra.Command {
	return newRoleChange(p, &cobra.Command{
		Use:   "promote MACHINE...",
		Short: "Promote machines to control machines",
		Long: `Promote machines to control machines, and wait until that is done. No unit stops.

The number of control machines stays as it is, so another one becomes an ordinary machine:
among those that nobody promoted, the one with the shortest uptime.` + cli.MachineLong,
		Example: "  clusterctl machine promote m4",
	}, true)
}

func newMachineDemote(p *cli.Program) *cobra.Command {
	return newRoleChange(p, &cobra.Command{
		Use:   "demote MACHINE...",
		Short: "Replace these control machines with other machines",
		Long: `Replace these control machines with other machines, and wait until that is done. No unit
stops. A demoted machine is not chosen again until clusterctl machine promote.

This also works for a control machine that is off, or whose etcd member is down.` + cli.MachineLong,
		Example: "  clusterctl machine demote m2",
	}, false)
}

func newRoleChange(p *cli.Program, cmd *cobra.Command, control bool) *cobra.Command {
	cmd.Args = cli.MachineArgs
	noBlock := cmd.Flags().Bool("no-block", false, "don't wait until the control machines have changed")
	keepCopy := false
	if !control {
		cmd.Flags().BoolVar(&keepCopy, "keep-copy", false, "with two machines: keep a copy of the cluster store there, until a third one joins")
	}
	cmd.RunE = eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
		before, err := client.MachinesUncounted(ctx)
		if err != nil {
			return err
		}
		choose, is := client.Demote, "an ordinary machine"
		if control {
			choose, is = client.Promote, "a control machine"
		}
		if keepCopy {
			choose = func(ctx context.Context, id registry.MachineID) error {
				return rpc.Send(ctx, client, rpc.At(machinecalls.DemoteCall, string(id)), api.None{})
			}
		}
		if err := choose(ctx, m.ID); err != nil {
			return err
		}
		reportMachines(p, cmd.Name(), m)
		if *noBlock {
			return nil
		}
		change := roleChange{before: before.Machines, machine: m, control: control}
		after, err := awaitControl(ctx, client, func(now []api.Machine) bool { return change.isOver(now, time.Now()) })
		if err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "Machine %s is %s\n", m.Called(), is)
		p.Note("control machines: %s", MachineNames(after, IsControlMachine))
		return nil
	})
	return cmd
}

// IsControlMachine reports whether a machine is a member of the registry.
func IsControlMachine(m api.Machine) bool { return m.Member }

// roleChange follows a promotion or demotion.
type roleChange struct {
	before    []api.Machine
	machine   api.Machine
	control   bool
	changedAt time.Time // when etcd's members were first seen as wanted
}

// handoverMax bounds the wait for a former control machine, which may have died meanwhile.
const handoverMax = 20 * time.Second

// isOver also waits until the replaced machine has registered as an ordinary one. Before that, it
// fails calls, and its lease may lapse, so that the next change of roles would be refused.
func (c *roleChange) isOver(machines []api.Machine, now time.Time) bool {
	if !hasRole(c.before, machines, c.machine, c.control) {
		return false
	}
	if c.changedAt.IsZero() {
		c.changedAt = now
	}
	return !slices.ContainsFunc(machines, c.isHandingOver) || now.Sub(c.changedAt) >= handoverMax
}

func (c *roleChange) isHandingOver(m api.Machine) bool {
	wasServing := slices.ContainsFunc(c.before, func(was api.Machine) bool { return was.ID == m.ID && was.Member && was.State == api.StateAlive })
	isOrdinary := m.Gate == "" && m.State == api.StateAlive
	return wasServing && !m.Member && !isOrdinary
}

// hasRole says whether a machine has the role that was chosen for it, and the change is over:
// meanwhile the number of control machines is even.
func hasRole(before, now []api.Machine, m api.Machine, control bool) bool {
	count := func(all []api.Machine) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(m api.Machine) bool { return !m.Member }))
	}
	is := slices.ContainsFunc(now, func(n api.Machine) bool { return n.ID == m.ID && n.Member })
	return is == control && (count(now)%2 == 1 || count(now) == count(before))
}

// awaitControl returns the machines once they are as wanted. Calls may fail meanwhile: the
// control machine that answers may be the one that goes.
func awaitControl(ctx context.Context, client *api.Client, wanted func([]api.Machine) bool) ([]api.Machine, error) {
	const limit, lookEach = 2 * time.Minute, 250 * time.Millisecond
	for began := time.Now(); time.Since(began) < limit; {
		if list, err := client.MachinesUncounted(ctx); err == nil && list.Stale == 0 && wanted(list.Machines) {
			return list.Machines, nil
		}
		if !backoff.Sleep(ctx, lookEach) {
			return nil, cli.Failure(api.ExitCanceled, "interrupted; the cluster continues the change")
		}
	}
	return nil, cli.Failure(api.ExitTimeout, "not done after %v, and the cluster keeps trying; see clusterctl events, and clusterctl doctor for control machines that are too old", limit)
}

func newMachineRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove MACHINE...",
		Short: "Remove permanently lost machines from the cluster",
		Long: `Remove permanently lost machines from the cluster.

Their units move to other machines. A unit whose only data was there waits until you restore that
data, or give it up with clusterctl volume promote.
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
			return withMachines(p, r.preview)(cmd, args)
		}
		return eachMachine(p, r.remove)(cmd, args)
	}
	return cmd
}

// removal is one machine remove command.
type removal struct {
	*cli.Program
	force, yes bool
	lost       []api.DataProblem // with the machines that are removed so far
}

// plan returns what would come of removing machines, or the error that refuses it.
func (r *removal) plan(ctx context.Context, client *api.Client, machines ...api.Machine) (api.Prospect, error) {
	s := lost(machines)
	s.RemoveMachines, s.Force = s.Lose, r.force
	return client.Simulate(ctx, s)
}

func (r *removal) preview(cmd *cobra.Command, client *api.Client, _ []string, machines []api.Machine) error {
	const verb = "machine remove"
	ctx := cmd.Context()
	all, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	prospect, err := r.plan(ctx, client, machines...)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	for _, m := range machines {
		if lost := lostDataAndImages(ctx, client, prospect, m); lost != "" {
			fmt.Fprintf(r.Stdout, "The data on %s would be lost, and its units would wait for a restore: %s\n", m.Called(), lost)
		}
	}
	reportMachines(r.Program, "remove", machines...)
	r.Report.Set(lossResult{Lost: cli.List(prospect.Lost)})
	whatif.Print(r.Program, prospect, all.Machines, "No unit would move")
	whatif.NotePauses(ctx, r.Program, client, machines...)
	noteExpired(r.Program, machines...)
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
	whatif.NotePauses(ctx, r.Program, client, m)
	noteExpired(r.Program, m)
	if err := r.agreeToLose(ctx, m, lostDataAndImages(ctx, client, prospect, m)); err != nil {
		return err
	}
	notes := leftoversOf(ctx, client, m)
	gone, err := client.RemoveMachine(ctx, m.ID, r.force)
	if err != nil {
		return err
	}
	reportMachines(r.Program, "remove", m)
	r.lost = append(r.lost, prospect.Lost...)
	r.Report.Set(lossResult{Lost: cli.List(r.lost)})
	fmt.Fprintf(r.Stdout, "Machine %s removed\n", m.Called())
	noteMovingUnits(r.Program, had.Units, m)
	noteExposedKeys(ctx, r.Program, client)
	if !deploy.OutOfReach(m.State) {
		r.Note("clusterctl: note: %s was %s: its units keep running until it is turned off, or joins again", m.Called(), m.State)
	}
	if gone.Leaving {
		r.Note("clusterctl: note: etcd may still need %s for a moment: turn it off when systemctl status clusterd there says that it should join again", m.Called())
	}
	r.NoteAll(notes)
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
			text += ", " + phrase.Size(l.Bytes)
		}
		if l.Restore != "" {
			text += " (but this has a backup, so its units wait for " + l.Restore + ")"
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
	r.Note("clusterctl: note: the data on %s is lost, and its units wait until you restore it, or give it up with clusterctl volume promote: %s", m.Called(), lost)
	if r.yes || !output.IsTerminal(os.Stdin) {
		return nil
	}
	err := r.Confirm(ctx, "machine remove", "Remove "+m.Called()+"?")
	if api.ExitCode(err) == api.ExitFailed {
		return cli.Failure(api.ExitFailed, "nothing is changed") // the caller names the machine
	}
	return err
}
