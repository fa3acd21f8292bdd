package web

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

type machinePage struct {
	machineCard
	Name     string // as commands and addresses take it
	Problems []attention.Problem
	Metadata string
	Table    unitTable
	Actions  []actionLink
	Blockers map[unit.Name]string // why units can't leave in a drain
	Moves    []journalcmd.Sentence
}

func openMachine(v *visit) func() (page, error) {
	rooms := watchRooms(v)
	table := watchTable(v)
	moves := watchMoves(v)
	return func() (page, error) {
		m, all, err := v.machine(v.PathValue("machine"))
		if err != nil {
			return page{}, err
		}
		list, err := v.client.MachineUnits(v.Context(), m.ID)
		p := machinePage{Name: uniqueName(m, all), Metadata: machinecmd.MetadataText(m.Metadata), Moves: moves(m.ID)}
		p.Problems = attention.List([]api.Machine{m}, nil, time.Now())
		p.Problems = attention.Mark(v.Context(), v.client, p.Problems)
		p.Machine = overview.Machine{Machine: m, Is: overview.StateOfMachine(m)}
		p.Room = rooms([]registry.MachineID{m.ID})[m.ID]
		units := shown(list.Units)
		p.Table = table(units, m.ID)
		p.Blockers = map[unit.Name]string{}
		for _, u := range units {
			if why := p.NoteUnit(&u); why != "" && len(p.Blockers) < overview.ProblemsMax {
				p.Blockers[u.Name] = why
			}
		}
		p.Actions = v.links(string(m.ID), actionsFor(m)...)
		return newPage(output.MachineName(m), "machine.html", p), err
	}
}

func actionsFor(m api.Machine) []string {
	switch {
	case m.Drain:
		return []string{"restore"}
	case m.Cordon:
		return []string{"uncordon", "drain"}
	}
	return []string{"drain"}
}

// machine returns the machine with an id or a host name, and all machines.
func (v *visit) machine(name string) (api.Machine, []api.Machine, error) {
	list, err := v.client.MachinesUncounted(v.Context())
	if err != nil {
		return api.Machine{}, nil, err
	}
	isOther := func(m api.Machine) bool { return string(m.ID) != name && m.Hostname != name }
	found := slices.DeleteFunc(slices.Clone(list.Machines), isOther)
	if len(found) != 1 {
		return api.Machine{}, list.Machines, api.NotFound("%s is not the id or the host name of one machine; the overview lists them", name)
	}
	return found[0], list.Machines, nil
}

// uniqueName is a machine's host name, or its id if a command could take that name for something else.
func uniqueName(m api.Machine, all []api.Machine) string {
	isNamesake := func(other api.Machine) bool { return other.ID != m.ID && other.Hostname == m.Hostname }
	isPlain := m.Hostname != "" && !strings.ContainsFunc(m.Hostname, isSpecial) && !strings.HasPrefix(m.Hostname, "-")
	if isPlain && !slices.ContainsFunc(all, isNamesake) {
		return m.Hostname
	}
	return string(m.ID)
}

func isSpecial(c rune) bool {
	return !strings.ContainsRune("-_.", c) && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
}
