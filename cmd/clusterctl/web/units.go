package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/overview"
)

// rowsMax is how many rows a table has. Unless it is sorted, those with problems are chosen first.
const rowsMax = 200

// unitTable lists units on their machines.
type unitTable struct {
	Rows   []unitRow
	Counts overview.Counts
	Order  order
	// Links says that the caller may look at machines.
	Links bool
}

type unitRow struct {
	*api.Unit
	At  *api.UnitState // nil: it is on no machine
	Is  overview.State
	Use use
}

// state is At, or the zero value.
func (r unitRow) state() *api.UnitState { return cmp.Or(r.At, &api.UnitState{}) }

var unitColumns = map[string]func(a, b unitRow) int{
	"unit":     func(a, b unitRow) int { return cmp.Compare(a.Name, b.Name) },
	"state":    func(a, b unitRow) int { return compareStates(a.Is, b.Is) },
	"machine":  func(a, b unitRow) int { return cmp.Compare(a.state().Hostname, b.state().Hostname) },
	"since":    func(a, b unitRow) int { return b.state().Since.Compare(a.state().Since) }, // it shows ages
	"restarts": func(a, b unitRow) int { return cmp.Compare(a.state().Restarts, b.state().Restarts) },
	"cpu":      func(a, b unitRow) int { return cmp.Compare(a.Use.CPUs, b.Use.CPUs) },
	"memory":   func(a, b unitRow) int { return cmp.Compare(a.Use.Memory, b.Use.Memory) },
}

func compareStates(a, b overview.State) int {
	return cmp.Or(a.Grade.Rank()-b.Grade.Rank(), cmp.Compare(a.Word, b.Word))
}

// watchTable returns [visit.tableOf] with what the units use, in the user's order.
func watchTable(v *visit) func(units []api.Unit, on registry.MachineID) unitTable {
	measure := watchUse(v)
	return func(units []api.Unit, on registry.MachineID) unitTable {
		t := v.tableOf(units, on)
		machines := map[registry.MachineID]bool{}
		for _, row := range t.Rows {
			if row.At != nil {
				machines[row.At.Machine] = true
			}
		}
		uses := measure(slices.Collect(maps.Keys(machines)))
		for i, row := range t.Rows {
			t.Rows[i].Use = uses[place{row.Name, row.state().Machine}]
		}
		t.Order = orderOf(v.Request)
		sortRows(t.Rows, t.Order, unitColumns)
		return t.cut()
	}
}

func (t unitTable) cut() unitTable {
	t.Rows = t.Rows[:min(len(t.Rows), rowsMax)]
	return t
}

// tableOf lists all units, those with problems first; with a machine, only their copies there.
func (v *visit) tableOf(units []api.Unit, on registry.MachineID) unitTable {
	t, now := unitTable{Links: v.caller.May(api.MachinesCall.Allow)}, time.Now()
	add := func(u *api.Unit, at *api.UnitState) {
		row := unitRow{Unit: u, At: at, Is: overview.StateOf(u, at, now)}
		t.Rows = append(t.Rows, row)
		t.Counts.Add(row.Is)
	}
	for i := range units {
		u := &units[i]
		if len(u.States) == 0 && on == "" {
			add(u, nil)
		}
		for j := range u.States {
			if on == "" || u.States[j].Machine == on {
				add(u, &u.States[j])
			}
		}
	}
	rank := func(r unitRow) int { return min(r.Is.Grade.Rank(), overview.Busy.Rank()) } // a unit that starts keeps its place
	slices.SortStableFunc(t.Rows, func(a, b unitRow) int { return rank(a) - rank(b) })
	return t
}

func shown(units []api.Unit) []api.Unit {
	return slices.DeleteFunc(slices.Clone(units), func(u api.Unit) bool { return !overview.IsShown(&u, time.Now()) })
}

// containing returns the pattern for names that contain a text, in upper or lower case. Only * is special in it.
func containing(text string) string {
	if text == "" {
		return "*"
	}
	var glob strings.Builder
	for _, c := range text {
		switch lower, upper := unicode.ToLower(c), unicode.ToUpper(c); {
		case lower != upper:
			fmt.Fprintf(&glob, "[%c%c]", lower, upper)
		case strings.ContainsRune(`\[?`, c):
			fmt.Fprintf(&glob, `\%c`, c)
		default:
			glob.WriteRune(c)
		}
	}
	return "*" + glob.String() + "*"
}

func openUnits(v *visit) func() (page, error) {
	search := strings.TrimSpace(v.URL.Query().Get("q"))
	table := watchTable(v)
	return func() (page, error) {
		list, err := v.client.Units(v.Context(), containing(search))
		if search == "" {
			list.Units = shown(list.Units)
		}
		return newPage("Units", "units.html", struct {
			Search string
			Table  unitTable
			At     address
		}{search, table(list.Units, ""), address(v.URL.Query())}), err
	}
}
