package unitstatus

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Units describes units in the API's types, from their records and from their machines' reports.
type Units struct {
	*status.Snapshot
	// pended has the pending records of the window of names that is being listed. If it is nil, each
	// record is looked up.
	pended map[unit.Name]registry.Record
}

// Of returns the [Units] of a snapshot.
func Of(p *status.Snapshot) Units { return Units{Snapshot: p} }

// Get returns one unit; false if there is no record of it.
func (p Units) Get(name unit.Name) (api.Unit, bool) {
	var states []api.UnitState
	for _, m := range p.MachinesWithUnits() {
		assigned, _ := p.View.Get(registry.AssignmentKey(m, name))
		observed, _ := p.View.Get(registry.ObservedKey(m, name))
		if s, ok := p.unitState(m, assigned, observed); ok {
			states = append(states, s)
		}
	}
	rec, _ := p.View.Get(registry.UnitKey(name))
	u := p.describe(name, rec, states)
	return u, u.Known || len(u.States) > 0
}

// Named returns the units with these names, known or not, in this order.
// Above a few thousand lookups, reading everything once is cheaper.
func (p Units) Named(names []unit.Name) []api.Unit {
	const looksMost = 10_000
	var states map[unit.Name][]api.UnitState
	if len(names)*len(p.MachinesWithUnits()) > looksMost {
		f := filter{names: make(map[unit.Name]bool, len(names))}
		for _, name := range names {
			f.names[name] = true
		}
		states = p.statesByUnit(window{string(slices.Min(names)), string(slices.Max(names)) + "\x00"}, f, f.prefixes())
	}
	out := make([]api.Unit, len(names))
	for i, name := range names {
		if states != nil {
			rec, _ := p.View.Get(registry.UnitKey(name))
			out[i] = p.describe(name, rec, states[name])
		} else {
			out[i], _ = p.Get(name)
		}
	}
	return out
}

// On are the units that are to be on a machine.
func (p Units) On(m registry.MachineID) (units []unit.Name) {
	for name := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		units = append(units, name)
	}
	return units
}

// Reported returns the sorted names of all units that a machine has reported, or that any
// machine has reported if none is given.
func (p Units) Reported(on registry.MachineID) []unit.Name {
	begin := registry.ObservedPrefix
	if on != "" {
		begin += string(on) + "/"
	}
	names := map[unit.Name]bool{}
	for rec := range p.View.Range(registry.Prefix(begin)) {
		if _, name, ok := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.ObservedPrefix)); ok {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// UnitsOn are the units assigned to a machine, or running there, by name.
func (p Units) UnitsOn(m registry.MachineID) iter.Seq[api.Unit] {
	names := p.On(m)
	assigned := names // sorted
	for name := range registry.Under[unit.Name](p.View, registry.ObservedOf(m)) {
		if _, found := slices.BinarySearch(assigned, name); !found {
			names = append(names, name)
		}
	}
	return func(yield func(api.Unit) bool) {
		for u := range p.EachNamed(names) {
			if u.On(m) != nil && !p.isStandIn(u.Name) && !yield(u) {
				return
			}
		}
	}
}
