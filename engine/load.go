package engine

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// load takes a record of the first list, where keys ascend: what machines are
// assigned, and have observed, comes before the units. There may be a million, and
// most are at rest where they are: placement learns of those as they seem to
// be, so that decisions about others are right. The sweep then looks at each unit
// with all its records; what doesn't seem at rest is looked at first.
func (x *index) load(rec registry.Record, now time.Time) {
	kind, rest, _ := strings.Cut(rec.Key, "/")
	switch kind + "/" {
	case registry.AssignmentsPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok {
			a := x.records.readAssignment(rec)
			x.cluster.Put(x.machines.entry(m).id, name, placement.Place{Since: a.created, Leaving: a.leaving()})
		}
	case registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok && !x.cluster.IsOn(m, name) {
			x.markReported(m, name)
		}
	case registry.UnitsPrefix:
		x.loadUnit(unit.Name(rest), rec)
	default:
		x.apply(registry.Event{Record: rec}, now)
	}
}

func (x *index) loadUnit(name unit.Name, rec registry.Record) {
	said, err := x.records.units.decode(rec)
	x.records.logUnreadable(rec, err)
	u := &unitEntry{name: name, rec: said, modified: rec.Modified}
	places, known := x.cluster.Standing(name) // known: it changed while the list was being delivered
	if x.queue.dirty[name] || known || u.wantedItself() != (places == 1) || !u.wantedItself() && (places > 0 || u.rec.GetTarget() != registry.Target_INACTIVE) {
		x.queue.dirty[name] = true
		return
	}
	is := x.toPlacement(u, placement.Unit{Name: name})
	if x.records.trouble[name] != "" || is.OnSeveral() || is.MoveTo != "" || len(is.Options.Addresses()) > 0 || is.Options.Replication().Copies > 0 || is.Options.MinAvailable.IsSet() || u.rec.GetRollout() != nil || x.limits.setOf(u) != "" {
		x.queue.dirty[name] = true
		return
	}
	x.files.refer(sources(is.Source), 1)
	x.cluster.SetUnit(is)
	x.handlers.note(u)
	x.ingress.note(u, is)
	x.networks.members.note(u)
}

// finishLoad is called once the whole first list has been loaded.
func (x *index) finishLoad(now time.Time) {
	x.judgeMachines(now) // units are at rest only on machines that are ready
	x.queue.markAll(x.cluster.Unrecorded())
	x.queue.markAll(x.cluster.AllRequired()) // their groups are decided with them
	x.queue.markAll(x.cluster.Awaited())     // are they active?
	x.listed, x.queue.sweep = true, registry.UnitsPrefix
}
