package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func newVolumeProblems(p *program) *cobra.Command {
	return &cobra.Command{
		Use:   "problems",
		Short: "List lost data, directories that stayed behind, and duplicate volumes",
		Long: `List all problems with units' data, of which status shows only the first:

  - a volume or directory was given up with a machine that was removed
  - a unit moved, and found an empty directory in place of the one that it had written to
  - several machines have a volume whose name should mean one volume

A problem stays until it is solved or acknowledged.`,
		Example: "  clusterctl volume problems",
		Args:    withArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := p.client()
			if err != nil {
				return err
			}
			defer client.Close()
			list, err := client.DataProblems(cmd.Context(), "")
			if err != nil {
				return fmt.Errorf("volume problems: %w", err)
			}
			if len(list.Problems) == 0 {
				p.note("No problems with volumes or directories")
			}
			for _, problem := range list.Problems {
				p.printNext(dataTrouble(problem))
			}
			return nil
		},
	}
}

func newVolumeAcknowledge(p *program) *cobra.Command {
	return &cobra.Command{
		Use:   "acknowledge VOLUME|PATH...",
		Short: "Say that lost data, or a duplicate volume, needs no more attention",
		Long: `Take the problems of volumes or directories off the list that status and volume problems show.
No data is changed, and no unit is started or stopped.`,
		Example: "  clusterctl volume acknowledge pgdata\n  clusterctl volume acknowledge /srv/uploads",
		Args:    withArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := p.client()
			if err != nil {
				return err
			}
			defer client.Close()
			for i, name := range args {
				args[i] = path.Clean(name) // a shell completes a directory with a slash
			}
			done, err := client.AcknowledgeData(cmd.Context(), args)
			if err != nil {
				return fmt.Errorf("volume acknowledge: %w", err)
			}
			for _, problem := range done.Problems {
				t := dataTrouble(problem)
				fmt.Fprintf(p.stdout, "Acknowledged: %s %s\n", t.about, t.what)
			}
			return nil
		},
	}
}

// dataProblems asks the cluster for its problems with data. It asks for those of one unit first,
// and for all once a second unit is shown.
type dataProblems struct {
	calls int
	list  api.DataProblems
}

// troubles returns those of one unit, or all if it is empty.
func (d *dataProblems) troubles(ctx context.Context, client *api.Client, of unit.Name) (all []trouble) {
	var err error
	switch d.calls++; d.calls {
	case 1:
		d.list, err = client.DataProblems(ctx, of)
	case 2:
		d.list, err = client.DataProblems(ctx, "")
	}
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which knows of none
		all = append(all, trouble{about: "volumes", what: "their problems are not known: " + err.Error(), next: "clusterctl volume problems"})
	}
	for _, problem := range d.list.Problems {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, dataTrouble(problem))
		}
	}
	return all
}

// dataTrouble puts a problem with data in words.
func dataTrouble(p api.DataProblem) trouble {
	var units, on []string
	for _, name := range p.Units {
		units = append(units, strings.TrimSuffix(string(name), ".service"))
	}
	for _, m := range p.On {
		on = append(on, hostOf(m))
	}
	acknowledge := "clusterctl volume acknowledge " + shellWord(p.Volume)
	t := trouble{about: someOf(units), bad: true}
	switch {
	case p.Kind == api.DataDuplicate:
		return trouble{about: "volume " + p.Volume,
			what: fmt.Sprintf("exists on %d machines (%s), each with its own data; it is named by %s", len(on), someOf(on), someOf(units)),
			next: "compare them in clusterctl volume list, and remove all but one with clusterctl volume rm; or keep all: " + acknowledge}
	case p.Kind == api.DataLeftBehind:
		t.what = fmt.Sprintf("started with an empty %s on %s: its data stayed on %s", p.Volume, on[0], hostOf(*p.From))
		t.next = "copy the data, or send the unit back with MachineID=" + hostOf(*p.From) + "; then: " + acknowledge
		return t
	case len(on) == 0:
		t.what = "will start empty"
	case p.Empty:
		t.what = "started empty on " + on[0]
	default:
		t.what = "started on " + on[0] + " without its newest data"
	}
	t.what += fmt.Sprintf(": %s was lost when %s was removed", dataText(p), hostOf(*p.From))
	t.next = "restore the data from a backup, or do without it; then: " + acknowledge
	return t
}

// dataText names a volume or directory, with its size if that is known.
func dataText(p api.DataProblem) string {
	text := "volume " + p.Volume
	if unit.IsDirectory(p.Volume) {
		text = "directory " + p.Volume
	}
	if p.Bytes > 0 {
		text += " (" + size(p.Bytes) + ")"
	}
	return text
}

func hostOf(m api.MachineName) string { return cmp.Or(m.Hostname, m.Machine.Short()) }

// shellWord quotes text for a command that the user may paste into a shell.
func shellWord(text string) string {
	if !strings.ContainsAny(text, " \t\n\"'\\`$&|;<>()*?[]{}#~!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
