package machinecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// ListMachines asks for all machines, and how old the answer is.
func ListMachines(ctx context.Context, p *cli.Program, verb string) (api.Machines, error) {
	client, err := p.Client()
	if err != nil {
		return api.Machines{}, err
	}
	list, err := client.Machines(ctx)
	if err != nil {
		return list, fmt.Errorf("%s: %w", verb, err)
	}
	p.Warn(list.Notice)
	return list, nil
}

func machineColumns(full bool) []output.Column[api.Machine] {
	return []output.Column[api.Machine]{
		{Name: "machine", Cell: func(m api.Machine) string {
			if full {
				return string(m.ID)
			}
			return m.ID.Short()
		}},
		{Name: "ip", Cell: func(m api.Machine) string { return m.Address }},
		{Name: "metadata", Cell: func(m api.Machine) string { return MetadataText(m.Metadata) }},
		{Name: "state", Cell: MachineState},
		{Name: "hostname", Cell: func(m api.Machine) string { return m.Hostname }},
		{Name: "units", Cell: func(m api.Machine) string { return fmt.Sprint(m.Units) }},
		{Name: "member", Cell: func(m api.Machine) string { return fmt.Sprint(m.Member) }},
		{Name: "leader", Cell: func(m api.Machine) string { return fmt.Sprint(m.Leader) }},
		{Name: "software", Cell: func(m api.Machine) string { return m.Software }},
		{Name: "role", Cell: machineRole},
	}
}

// machineRole says what a machine does for the whole cluster.
func machineRole(m api.Machine) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Member:
		return "control"
	case m.Choice == api.Worker:
		return "worker"
	}
	return "-"
}

// rebootNote says what is to be known of a machine's reboot; empty: nothing.
func rebootNote(m api.Machine) string {
	switch {
	case m.Reboot == nil && m.RebootNeeded != "":
		return "needs a reboot"
	case m.Reboot == nil:
		return ""
	case m.Reboot.Failed != "":
		return "not rebooted: " + m.Reboot.Failed
	}
	return map[string]string{
		api.RebootWaiting: "waits for its reboot", api.RebootLeaving: "units leave, for its reboot",
		api.RebootDown: "reboots", api.RebootBack: "back from its reboot, its units start",
	}[m.Reboot.Phase]
}

// MachineState is how the machine is, with what must not go unnoticed.
func MachineState(m api.Machine) string {
	var notes []string
	if m.Cordon {
		notes = append(notes, "cordoned")
	}
	switch {
	case m.Drain && m.Units > 0: // turning it off now ends them
		notes = append(notes, "drained, but for "+output.Plural(m.Units, "unit", "units"))
	case m.Drain:
		notes = append(notes, "drained")
	}
	return output.WithNotes(m.State, append(notes, m.Why, attention.FaultNote(m), rebootNote(m))...)
}

// MetadataText lists metadata as KEY=VALUE, sorted.
func MetadataText(metadata map[string]string) string {
	var pairs []string
	for k, v := range metadata {
		pairs = append(pairs, k+"="+v)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

// NewListMachines builds the command list-machines.
func NewListMachines(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "list-machines",
		SuggestFor: []string{"machines"},
		Short:      "List the machines of the cluster",
		Long:       "ROLE is control for a control machine, leader for the one whose engine decides, and worker\nfor a machine that can never be either.",
		Example:    "  clusterctl list-machines --full --fields machine,hostname,state,leader",
		Args:       cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, machineColumns, "machine", "ip", "metadata", "state", "role")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := ListMachines(cmd.Context(), p, "list-machines")
		if err != nil {
			return err
		}
		machines := append([]api.Machine{}, list.Machines...)
		slices.SortFunc(machines, func(a, b api.Machine) int { return cmp.Compare(a.ID, b.ID) })
		shown := *flags
		if output.IsTerminal(p.Stdout) && !cmd.Flags().Changed("fields") { // scripts expect STATE, which may be long, in the fourth column
			shown.Fields = []string{namingColumn(machines, flags.Full), "ip", "metadata", "role", "state"}
		}
		defer noteExpired(p, machines...)
		return cli.PrintList(p, &shown, machineColumns, machines, machines, list.Stale)
	}
	return cmd
}

// namingColumn is the column by which people know the machines from messages, unless only IDs tell them apart.
func namingColumn(machines []api.Machine, full bool) string {
	taken := map[string]bool{"": true}
	for _, m := range machines {
		name := strings.ToLower(m.Hostname)
		if full || taken[name] {
			return "machine"
		}
		taken[name] = true
	}
	return "hostname"
}

// MachineNames lists the names of the machines for which ok holds, sorted.
func MachineNames(machines []api.Machine, ok func(api.Machine) bool) string {
	names := output.Map(slices.DeleteFunc(slices.Clone(machines), func(m api.Machine) bool { return !ok(m) }), output.MachineName)
	slices.Sort(names)
	return strings.Join(names, ", ")
}
