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

// expectedMax is how many records are announced at once: what is fetched for them must stay in
// the processor's cache.
const expectedMax = 256

// expect announces the records that load gets next.
func (x *index) expect(events []registry.Event) {
	var names [expectedMax]unit.Name
	for i := range events {
		key := events[i].Key
		names[i] = unit.Name(key[strings.LastIndexByte(key, '/')+1:])
	}
	x.cluster.Expect(names[:len(events)])
}

// loadedUnit is a unit that was loaded, and stands for the next ones: instances that were started
// together follow each other, and differ only by their names unless their file has specifiers.
type loadedUnit struct {
	placement.Unit
	rec      *registry.Unit // as the decoder shares it; nil: the unit stands for no other
	template unit.Name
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
	is := &x.loaded
	if is.rec == said && name.HasTemplate(is.template) {
		x.cluster.SetLike(name, &is.Unit)
	} else if !x.loadFirst(u) {
		x.queue.dirty[name] = true
		return
	}
	x.files.refer(sources(is.Source), 1)
	x.handlers.note(u)
	x.ingress.note(u, is.Unit)
	x.networks.members.note(u)
}

// loadFirst gives placement a unit that differs from the one before; false if it needs a full sync.
func (x *index) loadFirst(u *unitEntry) bool {
	x.loaded = loadedUnit{Unit: x.toPlacement(u, placement.Unit{Name: u.name})}
	is := &x.loaded
	if x.records.trouble[u.name] != "" || is.OnSeveral() || is.MoveTo != "" || len(is.Options.Addresses()) > 0 || is.Options.Replication().Copies > 0 || is.Options.MinAvailable.IsSet() || u.rec.GetRollout() != nil || x.limits.setOf(u) != "" {
		return false
	}
	x.cluster.SetUnit(is.Unit)
	if f := x.files.byHash[unit.Hash(u.rec.File)]; u.wantedItself() && len(is.Unfit) == 0 && f.same != nil && u.name.HasTemplate(f.sameOf) {
		is.rec, is.template = u.rec, f.sameOf
	}
	return true
}

// finishLoad is called once the whole first list has been loaded.
func (x *index) finishLoad(now time.Time) {
	x.judgeMachines(now) // units are at rest only on machines that are ready
	x.queue.markAll(x.cluster.Unrecorded())
	x.queue.markAll(x.cluster.AllRequired()) // their groups are decided with them
	x.queue.markAll(x.cluster.Awaited())     // are they active?
	x.listed, x.queue.sweep = true, registry.UnitsPrefix
}
