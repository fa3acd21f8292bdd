package machinecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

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
	yes := true
	return withSettings(machines, api.SettingsChange{Drain: &yes})
}

// lost is the scenario in which machines are lost.
func lost(machines []api.Machine) api.Scenario {
	var s api.Scenario
	for _, m := range machines {
		s.Lose = append(s.Lose, m.ID)
	}
	return s
}

// orForesee does what a command does, or with dry set says what would come of it.
func orForesee(p *cli.Program, dry *bool, scenario func([]api.Machine) api.Scenario, do func(*cobra.Command, []string) error, checks ...machineCheck) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if *dry {
			return foresee(p, cmd, args, scenario, checks...)
		}
		return do(cmd, args)
	}
}

// foresee prints which units would move if something happened to machines.
func foresee(p *cli.Program, cmd *cobra.Command, args []string, scenario func([]api.Machine) api.Scenario, checks ...machineCheck) error {
	verb := "machine " + cmd.Name()
	client, err := p.Client()
	if err != nil {
		return err
	}
	list, err := client.MachinesUncounted(cmd.Context())
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	machines, err := cli.ChooseMachines(list.Machines, verb, args)
	if err != nil {
		return err
	}
	if err := checkMachines(verb, machines, checks); err != nil {
		return err
	}
	prospect, err := client.Simulate(cmd.Context(), scenario(machines))
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	whatif.Print(p, prospect, list.Machines, "No unit would move")
	return nil
}

// noteDataLeft warns of the units that move away from their directories in a scenario.
func noteDataLeft(ctx context.Context, p *cli.Program, client *api.Client, s api.Scenario) {
	prospect, _ := client.Simulate(ctx, s) // status shows them afterwards in any case
	for _, m := range prospect.Moves {
		if left := whatif.DataLeft(m); left != "" {
			p.Note("clusterctl: warning: %s moves%s", m.Unit, left)
		}
	}
}
