package web

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/machinecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/overview"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// rowsMax is how many rows a table has. Those with problems are chosen first.
const rowsMax = 200

// unitTable lists units on their machines.
type unitTable struct {
	Rows   []unitRow
	Counts overview.Counts
	// Links says that the caller may look at machines.
	Links bool
}

type unitRow struct {
	*api.Unit
	At *api.UnitState // nil: it is on no machine
	Is overview.State
}

// tableOf lists units; with a machine, only their copies there.
func (v *visit) tableOf(units []api.Unit, on registry.MachineID) unitTable {
	t, now := unitTable{Links: v.caller.May(api.MachinesCall.Allow)}, time.Now()
	add := func(u *api.Unit, at *api.UnitState) {
		row := unitRow{u, at, overview.StateOf(u, at, now)}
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
	t.Rows = t.Rows[:min(len(t.Rows), rowsMax)]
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
	return func() (page, error) {
		list, err := v.client.Units(v.Context(), containing(search))
		if search == "" {
			list.Units = shown(list.Units)
		}
		return newPage("Units", "units.html", struct {
			Search string
			Table  unitTable
		}{search, v.tableOf(list.Units, "")}), err
	}
}

type machinePage struct {
	machineCard
	Problems []attention.Problem
	Metadata string
	Table    unitTable
	Actions  []actionLink
}

func openMachine(v *visit) func() (page, error) {
	rooms := watchRooms(v)
	return func() (page, error) {
		m, _, err := v.machine(v.PathValue("machine"))
		if err != nil {
			return page{}, err
		}
		list, err := v.client.MachineUnits(v.Context(), m.ID)
		p := machinePage{Problems: attention.List([]api.Machine{m}, nil, time.Now()), Metadata: machinecmd.MetadataText(m.Metadata), Table: v.tableOf(shown(list.Units), m.ID)}
		p.Problems = attention.Mark(v.Context(), v.client, p.Problems)
		p.machineCard = machineCard{Machine: overview.Machine{Machine: m, Is: overview.StateOfMachine(m)}, Room: rooms([]registry.MachineID{m.ID})[m.ID]}
		if p.Actions = v.links(string(m.ID), "drain"); m.Drain {
			p.Actions = v.links(string(m.ID), "restore")
		}
		return newPage(output.MachineName(m), "machine.html", p), err
	}
}

// machine returns the machine with an id or a host name, and all machines.
func (v *visit) machine(name string) (api.Machine, []api.Machine, error) {
	list, err := v.client.MachinesUncounted(v.Context())
	if err != nil {
		return api.Machine{}, nil, err
	}
	found := slices.DeleteFunc(slices.Clone(list.Machines), func(m api.Machine) bool { return string(m.ID) != name && m.Hostname != name })
	if len(found) != 1 {
		return api.Machine{}, list.Machines, api.NotFound("%s is not the id or the host name of one machine; the overview lists them", name)
	}
	return found[0], list.Machines, nil
}
