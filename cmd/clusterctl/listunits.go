package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/escape"
	"github.com/clusterd/clusterd/registry/api"
)

// unitFilter says which rows of list-units are shown.
type unitFilter struct {
	failed, all             bool
	states, types, machines []string
}

const listUnitsHelp = `Print a line for each unit and machine. A unit that should be on a machine and is on none
has a line, too, with the reason.

HEALTH is the result of a container's health check. RESTARTS, on a terminal, is how often
systemd started the unit again. (behind) marks instances whose template has a newer text; a
restart gives it to them.

--state takes the words of ACTIVE, SUB and HEALTH, and pending.`

func newListUnits(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "list-units [PATTERN...]",
		SuggestFor: []string{"ps", "ls", "get", "list"},
		Short:      "List the units on machines, and those that should be there",
		Long:       listUnitsHelp,
		Example: `  clusterctl list-units --failed
  clusterctl list-units 'web@*' --fields unit,machine,active --no-legend`,
	}
	table := addTableFlags(cmd, unitColumns, "unit", "machine", "active", "sub")
	var only unitFilter
	var watch bool
	flags := cmd.Flags()
	flags.BoolVar(&only.failed, "failed", false, "only units that have failed")
	flags.StringSliceVar(&only.states, "state", nil, "only units in one of these states, such as failed or auto-restart")
	flags.StringSliceVarP(&only.types, "type", "t", nil, "only units of these types, such as service or timer")
	flags.StringSliceVar(&only.machines, "machine", nil, "only on these machines: ids, beginnings of them, or host names")
	flags.BoolVarP(&only.all, "all", "a", false, "also units that should be on no machine")
	flags.BoolVarP(&watch, "watch", "w", false, "show the list again whenever it changes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !watch {
			return p.printUnits(cmd, args, table, only)
		}
		return p.whileRead(cmd.Context(), func(ctx context.Context, _ *api.Client) error {
			return p.again(ctx, func(p *program) error { return p.printUnits(cmd, args, table, only) })
		})
	}
	return cmd
}

// printUnits prints the list once.
func (p *program) printUnits(cmd *cobra.Command, args []string, table *tableFlags, only unitFilter) error {
	list, err := p.listUnits(cmd, args)
	if err != nil {
		return err
	}
	rows := slices.DeleteFunc(unitRows(list.Units, only.all), func(r unitRow) bool { return !only.takes(r) })
	if len(rows) == 0 && len(only.machines) > 0 {
		if err := p.checkMachines(cmd.Context(), only.machines); err != nil {
			return fmt.Errorf("list-units: %w", err)
		}
	}
	if len(rows) == 0 && isTerminal(p.stdout) {
		if err := p.noteNone(cmd.Context(), args); err != nil {
			return err
		}
	}
	shown := *table
	if !cmd.Flags().Changed("fields") {
		people := isTerminal(p.stdout) && !table.full
		shown = *table.forTerminal(cmd, p.stdout, "machine", "restarts", "health")
		if shown.fields = usualFields(shown.fields, rows, people); people {
			slices.SortStableFunc(rows, func(a, b unitRow) int {
				host := func(s *api.UnitState) string { return s.Hostname }
				return cmp.Or(cmp.Compare(a.Unit.Name, b.Unit.Name), cmp.Compare(a.of(host), b.of(host)))
			})
		}
	}
	if p.colours() {
		shown.colour = func(row int) string { return rows[row].colour() }
	}
	if err := printList(p.stdout, &shown, unitColumns, rows, unitsOf(rows)); err != nil {
		return err
	}
	return p.age(list.Stale)
}

// noteNone says why a list may be empty.
func (p *program) noteNone(ctx context.Context, args []string) error {
	quiet := *p
	quiet.stderr = io.Discard // the note about which cluster is asked was already printed
	client, err := quiet.client()
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := known(ctx, client, "list-units", args); err != nil {
		p.note("%v", err)
		return nil
	}
	p.note("no unit is like that; clusterctl list-unit-files shows all")
	return nil
}

// checkMachines refuses words that mean no machine.
func (p *program) checkMachines(ctx context.Context, words []string) error {
	list, err := p.listMachines(ctx, "list-units")
	if err != nil {
		return err
	}
	for _, word := range words {
		if slices.ContainsFunc(list.Machines, func(m api.Machine) bool { return isMachine(word, m.Hostname, string(m.ID)) }) {
			continue
		}
		var names []string
		for _, m := range list.Machines[:min(len(list.Machines), machinesNamed)] {
			names = append(names, called(m))
		}
		if more := len(list.Machines) - len(names); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		return api.NoSuchMachine.Errorf("machine %s: no such machine; there are %s", word, strings.Join(names, ", "))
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
	any := func(cell func(unitRow) string) bool {
		return slices.ContainsFunc(rows, func(r unitRow) bool { return cell(r) != "" })
	}
	if any(unitRow.health) {
		fields = append(fields, "health")
	}
	if people && any(unitRow.restarts) { // scripts read the rest of the line as SUB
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
	if r.Unit.Pending != nil || r.State == nil && wanted(r.Unit) && !r.Unit.Finished {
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
		return red
	case slices.Contains(is, "pending"), slices.Contains(is, "auto-restart"), r.State != nil && r.State.Reason != "":
		return orange
	}
	return ""
}

// ago is how long ago something was, roughly.
func ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	d := time.Since(t)
	for _, unit := range []struct {
		is   time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "min"}} {
		if d >= 2*unit.is {
			return fmt.Sprintf("%d%s", d/unit.is, unit.name)
		}
	}
	return fmt.Sprintf("%ds", max(0, d/time.Second))
}

// watchEach is how often a list that is watched is asked for.
const watchEach = time.Second

// again prints a screen whenever it has changed: on a terminal over the one before,
// elsewhere below it. An error ends it only on the first try.
func (p *program) again(ctx context.Context, print func(*program) error) error {
	last := ""
	for {
		var out, notes bytes.Buffer
		once := *p
		once.stdout, once.stderr = &screen{Buffer: &out, of: p.stdout}, &notes
		err := print(&once)
		once.closeSaved()
		if ctx.Err() != nil {
			return nil
		}
		if code := exitCode(err); err != nil && code != api.ExitNoAnswer {
			return err
		} else if err != nil && last == "" {
			return err
		} else if err != nil && out.Len() == 0 {
			notes.WriteString("clusterctl: " + err.Error() + "\n")
		}
		text := out.String() + notes.String()
		if text != last {
			p.redraw(text)
			last = text
		}
		pause(ctx, watchEach)
	}
}

// screen collects output that is written at once, to a terminal or elsewhere.
type screen struct {
	*bytes.Buffer
	of io.Writer
}

// redraw shows a text in place of the one before.
func (p *program) redraw(text string) {
	file := terminalOf(p.stdout)
	if file == nil {
		fmt.Fprint(p.stdout, text)
		return
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if _, height, err := term.GetSize(int(file.Fd())); err == nil && len(lines) >= height && height > 2 {
		more := len(lines) - height + 2
		lines = append(lines[:height-2], fmt.Sprintf("and %d more", more))
	}
	fmt.Fprint(p.stdout, escape.Own("\x1b[H")+strings.Join(lines, escape.Own("\x1b[K\n"))+escape.Own("\x1b[K\n\x1b[J"))
}
