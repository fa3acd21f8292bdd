package overview

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// How much an Overview lists. The worst come first, and the counts include the others.
const (
	ProblemsMax = 20
	MachinesMax = 60
	SetsMax     = 60
	UnitsMax    = 600 // on all listed machines together
)

// Overview is the answer of [Call].
type Overview struct {
	// Problems are those of machines and units. Only clusterctl 0.5 reads them; see [attention.Call].
	Problems     []attention.Problem `json:"problems"`
	ProblemCount int                 `json:"problemCount"`
	Units        Counts              `json:"units"`
	Machines     []Machine           `json:"machines"` // none for a deployer
	MachineCount Counts              `json:"machineCount"`
	Sets         []Set               `json:"sets"`
	SetCount     int                 `json:"setCount"`
	Stale        time.Duration       `json:"staleNanoseconds,omitempty"`
	Notice       string              `json:"notice,omitempty"`
}

// Machine is a machine with its units.
type Machine struct {
	api.Machine
	Is     State      `json:"is"`
	Counts Counts     `json:"counts"`
	Listed []Instance `json:"listed"`
}

// Instance is a unit on a machine.
type Instance struct {
	Unit unit.Name `json:"unit"`
	State
}

// Set is a set with its units.
type Set struct {
	Name   string `json:"name"`
	Counts Counts `json:"counts"`
}

// Count is how many have a state.
type Count struct {
	State
	Count int `json:"count"`
}

// Counts are sorted, the worst state first.
type Counts []Count

// Add counts one more.
func (c *Counts) Add(s State) {
	i, found := slices.BinarySearchFunc(*c, s, func(c Count, s State) int {
		return cmp.Or(c.Grade.Rank()-s.Grade.Rank(), cmp.Compare(c.Word, s.Word))
	})
	if !found {
		*c = slices.Insert(*c, i, Count{State: s})
	}
	(*c)[i].Count++
}

// Total is how many were counted.
func (c Counts) Total() (n int) {
	for _, one := range c {
		n += one.Count
	}
	return n
}

// Of sums up machines and units, which are sorted by name. It counts a unit on each machine that has it.
func Of(
	machines []api.Machine, units iter.Seq[api.Unit], intended monitorcalls.Acknowledgements, now time.Time,
) Overview {
	var o Overview
	o.addProblems(attention.List(machines, nil, now), intended)
	byID, sets := make(map[registry.MachineID]*Machine, len(machines)), map[string]*Set{}
	for _, m := range machines {
		byID[m.ID] = &Machine{Machine: m, Is: StateOfMachine(m)}
	}
	count := func(u *api.Unit, at *api.UnitState) {
		state := StateOf(u, at, now)
		if o.Units.Add(state); u.Set != "" {
			if sets[u.Set] == nil {
				sets[u.Set] = &Set{Name: u.Set}
			}
			sets[u.Set].Counts.Add(state)
		}
		if at != nil && byID[at.Machine] != nil {
			m := byID[at.Machine]
			m.NoteUnit(u)
			m.Counts.Add(state)
			m.Listed = append(m.Listed, Instance{u.Name, state})
		}
	}
	var one [1]api.Unit
	for one[0] = range units {
		u := &one[0]
		o.addProblems(attention.List(nil, one[:], now), intended)
		if !IsShown(u, now) {
			continue
		}
		if len(u.States) == 0 {
			count(u, nil)
		}
		for j := range u.States {
			count(u, &u.States[j])
		}
	}
	for _, m := range byID {
		o.MachineCount.Add(m.Is)
	}
	o.Machines = worst(byID, MachinesMax, func(m *Machine) (string, int) {
		return m.Hostname + " " + string(m.ID), min(m.Is.Grade.Rank(), m.Counts.rank())
	})
	for i := range o.Machines {
		if m, most := &o.Machines[i], UnitsMax/len(o.Machines); len(m.Listed) > most {
			slices.SortStableFunc(m.Listed, func(a, b Instance) int { return a.Grade.Rank() - b.Grade.Rank() })
			m.Listed = m.Listed[:most]
		}
	}
	o.Sets, o.SetCount = worst(sets, SetsMax, func(s *Set) (string, int) { return s.Name, s.Counts.rank() }), len(sets)
	return o
}

// IsShown is false for templates and overlay networks that are well: they run no program.
func IsShown(u *api.Unit, now time.Time) bool {
	if !u.Template && !u.Overlay {
		return true
	}
	_, troubled := attention.OfUnit(*u, now)
	return troubled
}

func (c Counts) rank() int {
	if len(c) == 0 {
		return Idle.Rank()
	}
	return c[0].Grade.Rank()
}

// worst returns at most limit values, sorted by name, so that they keep their places on the screen.
// If there are more, those with problems are chosen.
func worst[K comparable, V any](all map[K]*V, limit int, judge func(*V) (name string, rank int)) []V {
	type judged struct {
		value *V
		name  string
		rank  int
	}
	list := make([]judged, 0, len(all))
	for v := range maps.Values(all) {
		name, rank := judge(v)
		list = append(list, judged{v, name, min(rank, Busy.Rank())})
	}
	slices.SortFunc(list, func(a, b judged) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.name, b.name)) })
	list = list[:min(len(list), limit)]
	slices.SortFunc(list, func(a, b judged) int { return cmp.Compare(a.name, b.name) })
	chosen := make([]V, len(list))
	for i, j := range list {
		chosen[i] = *j.value
	}
	return chosen
}
