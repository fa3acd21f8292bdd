package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// MachineLong ends the help of commands that take machines.
const MachineLong = `

MACHINE is a machine's host name, its address or a prefix of its id. A requirement such as
rack=7 or 'disk in ssd,nvme' means all machines that meet it.`

// FindMachine returns the machine that text means: its id, an unambiguous
// prefix of it, its host name or its address.
func FindMachine(ctx context.Context, client *api.Client, verb, text string) (api.Machine, error) {
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return api.Machine{}, fmt.Errorf("%s: %w", verb, err)
	}
	return chooseMachine(list.Machines, verb, text)
}

// FindMachineToChange is [FindMachine] for commands that act on the machine; see [CheckIDPrefix].
func FindMachineToChange(ctx context.Context, client *api.Client, verb, text string) (api.Machine, error) {
	m, err := FindMachine(ctx, client, verb, text)
	if err != nil {
		return m, err
	}
	return m, CheckIDPrefix(verb, text, m)
}

// HasName says whether a machine has the host name or the address.
func HasName(m api.Machine, text string) bool {
	isQualified := strings.EqualFold(api.QualifiedName(m.ID, m.Hostname), text)
	return text != "" && (strings.EqualFold(m.Hostname, text) || isQualified || m.Address == text)
}

func chooseMachine(machines []api.Machine, verb, text string) (api.Machine, error) {
	wanted := strings.TrimSuffix(strings.ToLower(text), "...") // as list-machines prints it
	var found []api.Machine
	for _, m := range machines {
		if string(m.ID) == wanted {
			return m, nil
		}
		if HasName(m, text) || wanted != "" && strings.HasPrefix(string(m.ID), wanted) {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 0:
		return api.Machine{}, api.NoSuchMachine.Errorf("%s: no machine %s; see clusterctl list-machines --full", verb, text)
	case 1:
		return found[0], nil
	}
	ids := output.Map(found, func(m api.Machine) string {
		if m.State == api.StateDead {
			return fmt.Sprintf("%s (%s, dead)", m.ID, m.Hostname)
		}
		return fmt.Sprintf("%s (%s)", m.ID, m.Hostname)
	})
	return api.Machine{}, UsageError("%s: %s matches %d machines: %s; give more of the id", verb, text, len(found), strings.Join(ids, ", "))
}

// ChooseMachines returns the machines that arguments mean, each once, in the
// arguments' order. One that means none is an error.
func ChooseMachines(machines []api.Machine, verb string, args []string) ([]api.Machine, error) {
	var chosen []api.Machine
	for _, arg := range args {
		if !isRequirement(arg) {
			m, err := chooseMachine(machines, verb, arg)
			if err != nil {
				return nil, err
			}
			chosen = append(chosen, m)
			continue
		}
		needs, err := unit.ParseRequirements(arg)
		if err != nil || len(needs) == 0 {
			return nil, UsageError("%s: %q selects no machines; write a requirement as rack=7, rack!=7, 'disk in ssd,nvme' or 'gpu exists'", verb, arg)
		}
		found := slices.DeleteFunc(slices.Clone(machines), func(m api.Machine) bool { return !meets(m, needs) })
		if len(found) == 0 {
			return nil, Failure(api.ExitUnknown, "%s: no machine meets %s; see clusterctl list-machines", verb, arg)
		}
		chosen = append(chosen, found...)
	}
	return Unique(chosen, func(m api.Machine) registry.MachineID { return m.ID }), nil
}

func meets(m api.Machine, needs []unit.Requirement) bool {
	has := registry.Selectable(&registry.Machine{Hostname: m.Hostname, Metadata: m.Metadata, Facts: m.Facts}, nil)
	return !slices.ContainsFunc(needs, func(r unit.Requirement) bool { return !r.Matches(has) })
}

// MachineFlag resolves --machine; empty stays empty.
func MachineFlag(cmd *cobra.Command, client *api.Client, machine string) (registry.MachineID, error) {
	if machine == "" {
		return "", nil
	}
	m, err := FindMachine(cmd.Context(), client, cmd.Name(), machine)
	if api.ExitCode(err) == api.ExitRefused {
		m, err = findMachineOfUnits(cmd.Context(), client, cmd.Name(), machine)
	}
	return m.ID, err
}

// findMachineOfUnits is [FindMachine] for a deployer, who knows only the machines of its units.
func findMachineOfUnits(ctx context.Context, client *api.Client, verb, text string) (api.Machine, error) {
	list, err := client.Units(ctx)
	if err != nil {
		return api.Machine{}, fmt.Errorf("%s: %w", verb, err)
	}
	var machines []api.Machine
	for _, u := range list.Units {
		for _, s := range u.States {
			machines = append(machines, api.Machine{ID: s.Machine, Hostname: s.Hostname, Address: s.Address})
		}
	}
	return chooseMachine(Unique(machines, func(m api.Machine) registry.MachineID { return m.ID }), verb, text)
}
