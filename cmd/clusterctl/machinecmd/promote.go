package machinecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

func newMachinePromote(p *cli.Program) *cobra.Command {
	return choosing(p, &cobra.Command{
		Use:   "promote MACHINE...",
		Short: "Promote machines to control machines",
		Long: `Promote machines to control machines, and wait until that is done. No unit stops.

The number of control machines stays as it is, so another one becomes an ordinary machine:
among those that nobody promoted, the one with the shortest uptime.` + cli.MachineLong,
		Example: "  clusterctl machine promote m4",
	}, true)
}

func newMachineDemote(p *cli.Program) *cobra.Command {
	return choosing(p, &cobra.Command{
		Use:   "demote MACHINE...",
		Short: "Replace these control machines with other machines",
		Long: `Replace these control machines with other machines, and wait until that is done. No unit
stops. A demoted machine is not chosen again until clusterctl machine promote.

This also works for a control machine that is off, or whose etcd member is down.` + cli.MachineLong,
		Example: "  clusterctl machine demote m2",
	}, false)
}

func choosing(p *cli.Program, cmd *cobra.Command, control bool) *cobra.Command {
	cmd.Args = cli.MachineArgs
	noBlock := cmd.Flags().Bool("no-block", false, "don't wait until the control machines have changed")
	cmd.RunE = eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
		before, err := client.MachinesUncounted(ctx)
		if err != nil {
			return err
		}
		choose, is := client.Demote, "an ordinary machine"
		if control {
			choose, is = client.Promote, "a control machine"
		}
		if err := choose(ctx, m.ID); err != nil || *noBlock {
			return err
		}
		after, err := awaitControl(ctx, client, func(now []api.Machine) bool { return chosenAs(before.Machines, now, m, control) })
		if err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "Machine %s is %s\n", output.MachineName(m), is)
		p.Note("control machines: %s", MachineNames(after, IsControlMachine))
		return nil
	})
	return cmd
}

func IsControlMachine(m api.Machine) bool { return m.Member }

// chosenAs says whether a machine has the role that was chosen for it, and the change is over:
// meanwhile the number of control machines is even.
func chosenAs(before, now []api.Machine, m api.Machine, control bool) bool {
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
	tick := time.NewTicker(lookEach)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < limit; {
		if list, err := client.MachinesUncounted(ctx); err == nil && list.Stale == 0 && wanted(list.Machines) {
			return list.Machines, nil
		}
		select {
		case <-ctx.Done():
			return nil, cli.Failure(api.ExitCanceled, "interrupted; the cluster continues the change")
		case <-tick.C:
		}
	}
	return nil, cli.Failure(api.ExitTimeout, "not done after %v, and the cluster keeps trying; see clusterctl events, and clusterctl doctor for control machines that are too old", limit)
}
