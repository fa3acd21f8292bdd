package machinecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func newMachineShow(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show MACHINE...",
		Short:   "Show machines, with their metadata and the source of each key",
		Long:    "Show machines, with their metadata and the source of each key." + cli.MachineLong,
		Example: "  clusterctl machine show m2",
		Args:    cli.MachineArgs,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := ListMachines(cmd.Context(), p, "machine show")
		if err != nil {
			return err
		}
		machines, err := cli.ChooseMachines(list.Machines, "machine show", args)
		if err != nil {
			return err
		}
		p.Answer(machinesResult{Machines: machines})
		for i, m := range machines {
			if i > 0 {
				fmt.Fprintln(p.Stdout)
			}
			if err := showMachine(p.Stdout, m); err != nil {
				return err
			}
		}
		return p.NoteStale(list.Stale)
	}
	return cmd
}

func showMachine(w io.Writer, m api.Machine) error {
	tab := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(tab, "machine\t%s\nhostname\t%s\naddress\t%s\nstate\t%s\nunits\t%d\nsoftware\t%s\n",
		m.ID, cmp.Or(m.Hostname, "-"), cmp.Or(m.Address, "-"), MachineState(m), m.Units, cmp.Or(m.Software, "-"))
	if m.Choice != "" {
		fmt.Fprintf(tab, "control\t%s\n", m.Choice)
	}
	if m.RebootNeeded != "" {
		fmt.Fprintf(tab, "reboot\tneeded; %s\n", m.RebootNeeded)
	}
	for _, line := range metadataLines(m) {
		fmt.Fprintf(tab, "metadata\t%s\n", line)
	}
	return tab.Flush()
}

// metadataLines are a machine's metadata with their origin, including hidden keys.
func metadataLines(m api.Machine) []string {
	all := map[string]string{}
	maps.Copy(all, m.Metadata)
	for _, key := range m.Unset {
		if _, own := m.Own[key]; own {
			all[key] = ""
		}
	}
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		own, has := m.Own[key]
		_, set := m.Set[key]
		_, inForce := m.Metadata[key]
		switch {
		case !inForce:
			lines = append(lines, fmt.Sprintf("%s (removed by an operator; the machine's own value is %s)", key, own))
		case set && has:
			lines = append(lines, fmt.Sprintf("%s=%s (set by an operator; the machine's own value is %s)", key, all[key], own))
		case set:
			lines = append(lines, fmt.Sprintf("%s=%s (set by an operator)", key, all[key]))
		default:
			lines = append(lines, fmt.Sprintf("%s=%s (the machine's own)", key, all[key]))
		}
	}
	return lines
}

const metadataLong = `

Values set by operators override the machine's own metadata from its clusterd.conf, which applies
again after reset. They are kept when the machine restarts. Units that no longer fit their machine
move.` + cli.MachineLong

func newMachineSet(p *cli.Program) *cobra.Command {
	return newMetadata(p, &cobra.Command{
		Use:     "set MACHINE KEY=VALUE...",
		Short:   "Set or replace metadata of machines, which units can require",
		Long:    "Set or replace metadata of machines, which units can require." + metadataLong,
		Example: "  clusterctl machine set m2 rack=7 disk=ssd\n  clusterctl machine set rack=7 power=new",
	}, func(words []string) (api.SettingsChange, error) {
		change := api.SettingsChange{Metadata: map[string]string{}}
		for _, word := range slices.Concat(output.Map(words, registry.MetadataPairs)...) {
			key, value, ok := strings.Cut(word, "=")
			if !ok || key == "" || value == "" {
				return change, cli.UsageError("machine set: %q is not KEY=VALUE", word)
			}
			if has, twice := change.Metadata[key]; twice {
				return change, cli.UsageError("machine set: %s is given twice, as %s and %s", key, has, value)
			}
			change.Metadata[key] = value
		}
		return change, nil
	})
}

func newMachineUnset(p *cli.Program) *cobra.Command {
	return newMetadata(p, &cobra.Command{
		Use:     "unset MACHINE KEY...",
		Short:   "Remove metadata from machines, including their own",
		Long:    "Remove metadata from machines, including keys from their own clusterd.conf." + metadataLong,
		Example: "  clusterctl machine unset m2 rack",
	}, func(words []string) (api.SettingsChange, error) {
		return api.SettingsChange{Unset: words}, checkKeys("machine unset", words)
	})
}

func newMachineReset(p *cli.Program) *cobra.Command {
	return newMetadata(p, &cobra.Command{
		Use:     "reset MACHINE [KEY...]",
		Short:   "Reset metadata of machines to their own configuration",
		Long:    "Reset metadata of machines to their own configuration: undo set and unset for these keys, or for all keys if none is given." + metadataLong,
		Example: "  clusterctl machine reset m2 rack\n  clusterctl machine reset m2",
	}, func(words []string) (api.SettingsChange, error) {
		return api.SettingsChange{Reset: words}, checkKeys("machine reset", words)
	})
}

// resetAll forgets all metadata that operators have set for a machine.
func resetAll(m api.Machine) api.SettingsChange {
	return api.SettingsChange{Reset: append(slices.Sorted(maps.Keys(m.Set)), m.Unset...)}
}

func checkKeys(verb string, words []string) error {
	for _, word := range words {
		if key, _, pair := strings.Cut(word, "="); pair {
			return cli.UsageError("%s: %q is a key with a value; give the key alone: %s", verb, word, key)
		}
	}
	return nil
}

// newMetadata completes the command of a verb for metadata. Only a reset needs no keys.
func newMetadata(p *cli.Program, cmd *cobra.Command, change func(words []string) (api.SettingsChange, error)) *cobra.Command {
	least := 2
	if cmd.Name() == "reset" {
		least = 1
	}
	cmd.Args = cli.ArgsAtLeast(least, "name a machine and what to change")
	dry := addDryRun(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		to, err := change(args[1:])
		if err != nil {
			return err
		}
		whole := len(args) == 1
		scenario := func(machines []api.Machine) api.Scenario {
			s := withSettings(machines, to)
			for _, m := range machines {
				if whole {
					s.Settings[m.ID] = resetAll(m)
				}
			}
			return s
		}
		return orPreview(p, dry, scenario, eachMachine(p, func(ctx context.Context, client *api.Client, m api.Machine) error {
			to := to
			if whole {
				if to = resetAll(m); len(to.Reset) == 0 {
					p.Report.Unchanged()
					fmt.Fprintf(p.Stdout, "Machine %s has only its own metadata already\n", m.Called())
					return nil
				}
			}
			for _, key := range append(slices.Clone(to.Unset), to.Reset...) {
				if _, has := m.Metadata[key]; !has && !slices.Contains(m.Unset, key) {
					p.Note("clusterctl: note: %s has no metadata %s", m.Called(), key)
				}
			}
			if err := client.SetMachine(ctx, m.ID, to); err != nil {
				return err
			}
			p.Report.Changed(cli.Change{
				Kind: "machine", Name: output.MachineName(m), Action: cmd.Name(),
				Details: settingsDetails{SettingsChange: to},
			})
			fmt.Fprintf(p.Stdout, "Machine %s %s\n", m.Called(), describeChange(m, to))
			return nil
		}))(cmd, args[:1])
	}
	return cmd
}

// describeChange says what a change of metadata does.
func describeChange(m api.Machine, change api.SettingsChange) string {
	parts := output.Map(slices.Sorted(maps.Keys(change.Metadata)), func(key string) string { return key + "=" + change.Metadata[key] })
	without := slices.Clone(change.Unset)
	for _, key := range change.Reset {
		if own, has := m.Own[key]; has {
			parts = append(parts, key+"="+own)
		} else {
			without = append(without, key)
		}
	}
	if len(without) > 0 {
		parts = append(parts, "without "+strings.Join(without, ", "))
	}
	return strings.Join(parts, " ")
}
