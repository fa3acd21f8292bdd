package attention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// DataProblems asks the cluster for its problems with data. It asks for those of one unit first,
// and for all once a second unit is shown.
type DataProblems struct {
	calls int
	list  api.DataProblems
}

// List returns those of one unit, or all if it is empty.
func (d *DataProblems) List(ctx context.Context, client *api.Client, of unit.Name) (all []Problem) {
	var err error
	switch d.calls++; d.calls {
	case 1:
		d.list, err = client.DataProblems(ctx, of)
	case 2:
		d.list, err = client.DataProblems(ctx, "")
	}
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which knows of none
		all = append(all, Problem{About: "volumes", What: "their problems are not known: " + err.Error(), Next: "clusterctl volume problems"})
	}
	for _, problem := range d.list.Problems {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, OfData(problem))
		}
	}
	return all
}

// OfData puts a problem with data in words.
func OfData(p api.DataProblem) Problem {
	var units, on []string
	for _, name := range p.Units {
		units = append(units, strings.TrimSuffix(string(name), ".service"))
	}
	for _, m := range p.On {
		on = append(on, hostOf(m))
	}
	acknowledge := "clusterctl volume acknowledge " + shellWord(p.Volume)
	t := Problem{About: output.SomeOf(units), Bad: true}
	switch {
	case p.Kind == api.DataDuplicate:
		return Problem{About: "volume " + p.Volume,
			What: fmt.Sprintf("exists on %d machines (%s), each with its own data; it is named by %s", len(on), output.SomeOf(on), output.SomeOf(units)),
			Next: "compare them in clusterctl volume list, and remove all but one with clusterctl volume rm; or keep all: " + acknowledge}
	case p.Kind == api.DataLeftBehind:
		t.What = fmt.Sprintf("started with an empty %s on %s: its data stayed on %s", p.Volume, on[0], hostOf(*p.From))
		t.Next = "copy the data, or send the unit back with MachineID=" + hostOf(*p.From) + "; then: " + acknowledge
		return t
	case len(on) == 0:
		t.What = "will start empty"
	case p.Empty:
		t.What = "started empty on " + on[0]
	default:
		t.What = "started on " + on[0] + " without its newest data"
	}
	t.What += fmt.Sprintf(": %s was lost when %s was removed", dataText(p), hostOf(*p.From))
	t.Next = "restore the data from a backup, or accept the loss; then: " + acknowledge
	return t
}

// dataText names a volume or directory, with its size if that is known.
func dataText(p api.DataProblem) string {
	text := "volume " + p.Volume
	if unit.IsDirectory(p.Volume) {
		text = "directory " + p.Volume
	}
	if p.Bytes > 0 {
		text += " (" + output.Size(p.Bytes) + ")"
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
