package inspect

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// unitFilter says which rows of list-units are shown.
type unitFilter struct {
	failed, all             bool
	states, types, machines []string
}

const listUnitsHelp = `Print a line for each unit and machine. A unit that should be on a machine and is not
placed has a line, too, with the reason.

HEALTH is the result of a container's health check. RESTARTS, on a terminal, is how often
systemd started the unit again. (behind) marks instances whose template has a newer text; a
restart gives it to them. (old secret) marks units that lack the current revision of a secret;
clusterctl apply of their directory gives it to them.

--state takes the values of ACTIVE, SUB and HEALTH, and pending.`

// NewListUnits builds the command list-units.
func NewListUnits(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "list-units [PATTERN...]",
		SuggestFor: []string{"ps", "ls", "get", "list"},
		Short:      "List the units on machines, and those that should be there",
		Long:       listUnitsHelp,
		Example: `  clusterctl list-units --failed
  clusterctl list-units 'web@*' --fields unit,machine,active --no-legend`,
	}
	table := output.AddTableFlags(cmd, unitColumns, "unit", "machine", "active", "sub")
	var only unitFilter
	var watch bool
	flags := cmd.Flags()
	flags.BoolVar(&only.failed, "failed", false, "only units that have failed")
	flags.StringSliceVar(&only.states, "state", nil, "only units in one of these states, such as failed or auto-restart")
	flags.StringSliceVarP(&only.types, "type", "t", nil, "only units of these types, such as service or timer")
	flags.StringSliceVar(&only.machines, "machine", nil, "only on these machines: ids, id prefixes, or host names")
	flags.BoolVarP(&only.all, "all", "a", false, "also list units whose target state is inactive")
	flags.BoolVarP(&watch, "watch", "w", false, "show the list again whenever it changes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !watch {
			return printUnits(p, cmd, args, table, only)
		}
		return journalcmd.WhileRead(cmd.Context(), p, func(ctx context.Context, _ *api.Client) error {
			return printOnChange(ctx, p, func(p *cli.Program) error { return printUnits(p, cmd, args, table, only) })
		})
	}
	return cmd
}

// printUnits prints the list once.
func printUnits(p *cli.Program, cmd *cobra.Command, args []string, table *output.TableFlags, only unitFilter) error {
	list, err := listUnits(p, cmd, args)
	if err != nil {
		return err
	}
	rows := slices.DeleteFunc(unitRows(list.Units, only.all), func(r unitRow) bool { return !only.takes(r) })
	if len(rows) == 0 && len(only.machines) > 0 {
		if err := checkMachines(cmd.Context(), p, only.machines); err != nil {
			return fmt.Errorf("list-units: %w", err)
		}
	}
	isForScript := cmd.Flags().Changed("no-legend") || cmd.Flags().Changed("output")
	isExplained := len(rows) > 0 || !isForScript && noteNotStarted(p, list.Units, only)
	if !isExplained && output.IsTerminal(p.Stdout) {
		if err := noteNone(cmd.Context(), p, args); err != nil {
			return err
		}
	}
	shown := *table
	if !cmd.Flags().Changed("fields") {
		people := output.IsTerminal(p.Stdout) && !table.Full
		shown = *table.ForTerminal(cmd, p.Stdout, "machine", "restarts", "health")
		if shown.Fields = usualFields(shown.Fields, rows, people); people {
			slices.SortStableFunc(rows, func(a, b unitRow) int {
				return cmp.Or(cmp.Compare(a.Unit.Name, b.Unit.Name), cmp.Compare(a.state().Hostname, b.state().Hostname))
			})
		}
	}
	if p.Colours() {
		shown.Colour = func(row int) string { return rows[row].colour() }
	}
	return cli.PrintList(p, &shown, unitColumns, rows, unitsOf(rows), list.Stale)
}

// noteNotStarted explains an empty list that --all would fill, and says whether it did.
func noteNotStarted(p *cli.Program, units []api.Unit, only unitFilter) bool {
	hidden := slices.DeleteFunc(unitRows(units, true), func(r unitRow) bool { return !only.takes(r) })
	switch len(hidden) {
	case 0:
		return false
	case 1:
		p.Note("1 unit is not started; clusterctl list-units --all shows it")
	default:
		p.Note("%d units are not started; clusterctl list-units --all shows them", len(hidden))
	}
	return true
}

// noteNone says why a list may be empty.
func noteNone(ctx context.Context, p *cli.Program, args []string) error {
	client, err := p.Client()
	if err != nil {
		return err
	}
	if _, err := cli.ResolveUnits(ctx, client, "list-units", args); err != nil {
		p.Note("%v", err)
		return nil
	}
	p.Note("no unit matches; clusterctl list-unit-files shows all units")
	return nil
}

// checkMachines refuses words that mean no machine.
func checkMachines(ctx context.Context, p *cli.Program, words []string) error {
	list, err := machinecmd.ListMachines(ctx, p, "list-units")
	if err != nil {
		return err
	}
	for _, word := range words {
		if slices.ContainsFunc(list.Machines, func(m api.Machine) bool { return isMachine(word, m.Hostname, string(m.ID)) }) {
			continue
		}
		return api.NoSuchMachine.Errorf("machine %s: no such machine; the machines are %s", word, output.Described(list.Machines, machinesNamed, output.MachineName))
	}
	return nil
}

// machinesNamed is how many machines an error names.
const machinesNamed = 10

// isMachine says whether a word means a machine.
func isMachine(word, hostname, id string) bool {
	return hostname == word || strings.HasPrefix(id, word)
}

// usualFields are the columns for these rows: those that would be empty are left out.
func usualFields(fields []string, rows []unitRow, people bool) []string {
	fields = slices.Clone(fields)
	filled := func(cell func(unitRow) string) bool {
		return slices.ContainsFunc(rows, func(r unitRow) bool { return cell(r) != "" })
	}
	if filled(unitRow.health) {
		fields = append(fields, "health")
	}
	if people && filled(unitRow.restarts) { // scripts read the rest of the line as SUB
		fields = append(fields, "restarts")
	}
	return fields
}

// unitsOf are the units of rows, with what is shown of them.
func unitsOf(rows []unitRow) []api.Unit {
	units := []api.Unit{}
	for _, r := range rows {
		if last := len(units) - 1; last < 0 || units[last].Name != r.Unit.Name {
			units = append(units, r.Unit)
			units[last+1].States = nil
		}
		if r.State != nil {
			u := &units[len(units)-1]
			u.States = append(u.States, *r.State)
		}
	}
	return units
}

func (f unitFilter) takes(r unitRow) bool {
	states := f.states
	if f.failed {
		states = append(slices.Clone(states), "failed")
	}
	is := r.states()
	in := func(words []string, ok func(word string) bool) bool {
		return len(words) == 0 || slices.ContainsFunc(words, ok)
	}
	return in(states, func(word string) bool { return slices.Contains(is, word) }) &&
		in(f.types, func(word string) bool { return r.Unit.Name.Type() == word }) &&
		in(f.machines, func(word string) bool {
			return r.State != nil && isMachine(word, r.State.Hostname, r.machine())
		})
}

// states are all words for how a row's unit is.
func (r unitRow) states() []string {
	words := []string{r.active()}
	if r.State != nil {
		words = append(words, r.State.Load, r.State.Sub, r.State.Health)
	}
	if r.Unit.Pending != nil || r.State == nil && deploy.Wanted(r.Unit) && !r.Unit.Finished && !r.Unit.Overlay {
		words = append(words, "pending")
	}
	if r.Unit.Failure != "" {
		words = append(words, "failed")
	}
	return words
}

// colour is that of a row which somebody should look at.
func (r unitRow) colour() string {
	is := r.states()
	switch {
	case slices.Contains(is, "failed"), slices.Contains(is, "unhealthy"):
		return output.Red
	case slices.Contains(is, "pending"), slices.Contains(is, "auto-restart"), r.State != nil && r.State.Reason != "":
		return output.Orange
	}
	return ""
}

// watchEach is how often a list that is watched is asked for.
const watchEach = time.Second

// printOnChange prints a screen whenever it has changed: on a terminal over the one before,
// elsewhere below it. An error ends it only on the first try.
func printOnChange(ctx context.Context, p *cli.Program, print func(*cli.Program) error) error {
	last := ""
	for {
		out, notes := output.NewScreen(p.Stdout), &bytes.Buffer{}
		once := *p
		once.Stdout, once.Stderr = out, notes
		err := print(&once)
		once.Close()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && (cli.ExitCode(err) != api.ExitNoAnswer || last == "") {
			return err
		}
		if err != nil && out.Len() == 0 {
			notes.WriteString("clusterctl: " + err.Error() + "\n")
		}
		text := out.String() + notes.String()
		if text != last {
			p.Redraw(text)
			last = text
		}
		backoff.Sleep(ctx, watchEach)
	}
}
