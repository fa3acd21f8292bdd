package engine

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// learn takes a record of the first list, where keys ascend: what machines are
// assigned, and have observed, comes before the units. There may be a million, and
// most are at rest where they are: placement learns of those as they seem to
// be, so that decisions about others are right. The sweep then looks at each unit
// with all its records; what doesn't seem at rest is looked at first.
func (x *index) learn(rec registry.Record, now time.Time) {
	kind, rest, _ := strings.Cut(rec.Key, "/")
	switch kind + "/" {
	case registry.AssignmentsPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok {
			a := x.readAssignment(rec)
			x.cluster.Put(x.machine(m).id, name, placement.Place{Since: a.created, Leaving: a.leaving()})
		}
	case registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok && !x.cluster.IsOn(m, name) {
			x.hear(m, name)
		}
	case registry.UnitsPrefix:
		x.learnUnit(unit.Name(rest), rec)
	default:
		x.apply(registry.Event{Record: rec}, now)
	}
}

func (x *index) learnUnit(name unit.Name, rec registry.Record) {
	said, err := x.units.decode(rec)
	x.passOver(rec, err)
	u := &unitEntry{name: name, rec: said, modified: rec.Modified}
	places, known := x.cluster.Standing(name) // known: it changed while the list was being delivered
	if x.dirty[name] || known || u.wanted() != (places == 1) || !u.wanted() && (places > 0 || u.rec.GetTarget() != registry.Target_INACTIVE) {
		x.dirty[name] = true
		return
	}
	is := x.understand(u, placement.Unit{Name: name})
	if x.trouble[name] != "" || is.Options.Global || is.Wish != "" || is.Options.MinAvailable.IsSet() || u.rec.GetRollout() != nil {
		x.dirty[name] = true
		return
	}
	x.refer(sources(is.Source), 1)
	x.cluster.SetUnit(is)
	x.noteHandlers(u)
}

// learnt is called once the whole first list has been learned.
func (x *index) learnt(now time.Time) {
	x.judgeMachines(now) // units are at rest only on machines that are ready
	for name := range x.cluster.Strangers() {
		x.dirty[name] = true
	}
	for name := range x.cluster.AllRequired() { // their groups are decided with them
		x.dirty[name] = true
	}
	for name := range x.cluster.Awaited() { // are they active?
		x.dirty[name] = true
	}
	x.listed, x.sweep = true, registry.UnitsPrefix
}
