package whatif

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Print prints what would become of units, or otherwise if nothing would.
func Print(p *cli.Program, prospect api.Prospect, machines []api.Machine, otherwise string) {
	Report(p, prospect, output.NamesByID(machines))
	lines := prospectLines(prospect, machines)
	for _, line := range lines {
		fmt.Fprintln(p.Stdout, line)
	}
	if len(lines) == 0 && otherwise != "" {
		fmt.Fprintln(p.Stdout, otherwise)
	}
}

// Error exits with ExitUnplaced if a unit would be misplaced that is not
// misplaced now, or that is new.
func Error(prospect api.Prospect, asked ...unit.Name) error {
	asked = slices.Sorted(slices.Values(asked))
	for _, u := range prospect.Pending {
		if _, isAsked := slices.BinarySearch(asked, u.Unit); !u.Before || isAsked {
			return cli.ExitStatus(api.ExitUnplaced)
		}
	}
	return nil
}

// prospectLines says what would come of a scenario, one line a unit. Units that
// wait as they do now are left out.
func prospectLines(prospect api.Prospect, machines []api.Machine) []string {
	names := output.NamesByID(machines)
	words := func(ids []registry.MachineID) string {
		return strings.Join(output.Map(ids, func(id registry.MachineID) string { return cmp.Or(names[id], id.Short()) }), ", ")
	}
	var lines []string
	nowhere := map[string]string{} // units that would be nowhere, and where they are
	for _, m := range prospect.Moves {
		switch {
		case len(m.To) == 0:
			nowhere[string(m.Unit)] = words(m.From)
		case len(m.From) == 0:
			lines = append(lines, fmt.Sprintf("Unit %s would be placed on %s%s", m.Unit, words(m.To), Drawbacks(m)))
		case len(m.From) > 1 || len(m.To) > 1:
			if off := without(m.From, m.To); len(off) > 0 {
				lines = append(lines, fmt.Sprintf("Unit %s would leave %s", m.Unit, words(off)))
			}
			if on := without(m.To, m.From); len(on) > 0 {
				lines = append(lines, fmt.Sprintf("Unit %s would come to %s", m.Unit, words(on)))
			}
		default:
			remarks := Drawbacks(m) + standby(m, prospect.Lags, prospect.Confirmed)
			line := fmt.Sprintf("Unit %s would move from %s to %s%s", m.Unit, words(m.From), words(m.To), remarks)
			lines = append(lines, line)
		}
	}
	for _, u := range prospect.Pending {
		from, stops := nowhere[string(u.Unit)]
		delete(nowhere, string(u.Unit))
		switch {
		case stops:
			lines = append(lines, fmt.Sprintf("Unit %s would be stopped on %s: %s", u.Unit, from, u.Text))
		case !u.Before:
			article := "a"
			if len(u.On) > 0 {
				article = "another"
			}
			lines = append(lines, fmt.Sprintf("Unit %s would not find %s place: %s", u.Unit, article, u.Text))
		}
	}
	for _, m := range prospect.Moves { // in order
		if from, stops := nowhere[string(m.Unit)]; stops {
			lines = append(lines, fmt.Sprintf("Unit %s would be stopped on %s", m.Unit, from))
		}
	}
	return lines
}

func without(all, some []registry.MachineID) []registry.MachineID {
	return slices.DeleteFunc(slices.Clone(all), func(m registry.MachineID) bool { return slices.Contains(some, m) })
}

// Drawbacks continues a sentence about a move with the directories that stay behind, and with a port
// that may be in use; empty if there are none.
func Drawbacks(m api.Move) string {
	text := ""
	for _, d := range m.DataLeft {
		text += fmt.Sprintf("; it leaves its data behind in %s on %s", d.Path, d.Hostname)
	}
	if m.SharedPort != "" {
		text += "; " + m.SharedPort + ", and only one program can listen there"
	}
	return text
}
