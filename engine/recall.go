package engine

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// records is the registry as it was at one moment: a registry.View.
type records interface {
	Get(key string) (registry.Record, bool)
	Range(r registry.Range) iter.Seq[registry.Record]
}

// unitEntry is all that the registry has about one unit. It is read when the
// unit is looked at, and not kept: there may be a million.
type unitEntry struct {
	name     unit.Name
	rec      *registry.Unit // nil when there is none, or it isn't readable
	created  registry.Revision
	modified registry.Revision
	assigned perMachine[assignment]
	observed perMachine[observation]
	pending  *registry.Pending
	pended   registry.Revision // the pending record's modification; 0 none
}

type assignment struct {
	*registry.Assignment // nil when it isn't readable
	created, modified    registry.Revision
}

type observation struct {
	*registry.Observed // nil when it isn't readable
	modified           registry.Revision
}

func (u *unitEntry) wanted() bool {
	t := u.rec.GetTarget()
	return t == registry.Target_LOADED || t == registry.Target_LAUNCHED
}

// nothing says that the registry has nothing about the unit.
func (u *unitEntry) nothing() bool {
	return u.modified == 0 && u.pended == 0 && len(u.assigned) == 0 && len(u.observed) == 0
}

// recalledMost is how many units' records are held for the rest of a pass. They
// take about a kilobyte each.
const recalledMost = 100_000

// recall reads what the registry has about a unit.
func (x *index) recall(name unit.Name) *unitEntry {
	if u := x.recalled[name]; u != nil {
		return u
	}
	return x.complete(readOwn(x.records, name, &x.units))
}

// recallAll calls f with what recall returns for each of some units, in their order.
// While f is busy with one, another processor reads the next: a million take seconds.
func (x *index) recallAll(names []unit.Name, f func(*unitEntry)) {
	const some = 1000
	ahead := make(chan []own, 1)
	go func(of records) {
		defer close(ahead)
		var units unitDecoder
		for part := range slices.Chunk(names, some) {
			read := make([]own, len(part))
			for i, name := range part {
				read[i] = readOwn(of, name, &units)
			}
			ahead <- read
		}
	}(x.records)
	for part := range ahead {
		for _, o := range part {
			f(x.complete(o))
		}
	}
}

// own is a unit's own record.
type own struct {
	name unit.Name
	rec  registry.Record // without a revision when there is none
	unit *registry.Unit  // nil when there is none, or it isn't readable
	err  error           // why it isn't readable
}

func readOwn(of records, name unit.Name, units *unitDecoder) own {
	o := own{name: name}
	if rec, ok := of.Get(registry.UnitKey(name)); ok {
		o.rec = rec
		o.unit, o.err = units.decode(rec)
	}
	return o
}

// complete adds to a unit's own record what else the registry has about it.
func (x *index) complete(o own) *unitEntry {
	name := o.name
	u := &unitEntry{name: name, rec: o.unit, created: o.rec.Created, modified: o.rec.Modified}
	x.passOver(o.rec, o.err)
	if x.pended[name] {
		if rec, ok := x.records.Get(registry.PendingKey(name)); ok {
			u.pending, u.pended = read[registry.Pending](x, rec), rec.Modified
		}
	}
	for _, id := range x.whereabouts(name) {
		if rec, ok := x.records.Get(registry.AssignmentKey(id, name)); ok {
			u.assigned.set(id, x.readAssignment(rec))
		}
		if rec, ok := x.records.Get(registry.ObservedKey(id, name)); ok {
			u.observed.set(id, observation{read[registry.Observed](x, rec), rec.Modified})
		}
	}
	if len(x.recalled) < recalledMost {
		x.recalled[name] = u
	}
	return u
}

// whereabouts lists the machines that may have records of a unit, sorted.
func (x *index) whereabouts(name unit.Name) []registry.MachineID {
	ids := slices.Concat(x.heard[name], x.strays[name])
	for id := range x.cluster.Where(name) {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (x *index) readAssignment(rec registry.Record) assignment {
	a, err := x.assignments.decode(rec)
	x.passOver(rec, err)
	return assignment{a, rec.Created, rec.Modified}
}

// read decodes a record; nil when it is unreadable, which is logged once and
// stops nothing else.
func read[T any, P interface {
	*T
	registry.Message
}](x *index, rec registry.Record) P {
	m, err := registry.Decode[T, P](rec)
	x.passOver(rec, err)
	return m
}

// passOver logs an unreadable record once, if err says that it is unreadable.
func (x *index) passOver(rec registry.Record, err error) {
	if err != nil && x.unreadable[rec.Key] != rec.Modified {
		x.unreadable[rec.Key] = rec.Modified
		x.log.Warn("record skipped", "key", rec.Key, "error", err)
	}
}

// hear notes that something changed about a unit on a machine.
func (x *index) hear(id registry.MachineID, name unit.Name) {
	x.dirty[name] = true
	if !slices.Contains(x.heard[name], id) {
		x.heard[name] = append(x.heard[name], id)
	}
}

// stray keeps the machines that have observed a unit without an assignment:
// placement doesn't know of them.
func (x *index) stray(u *unitEntry) {
	var now []registry.MachineID
	for id := range u.observed.all() {
		if _, assigned := u.assigned.get(id); !assigned {
			now = append(now, id)
		}
	}
	if len(now) == 0 && len(x.strays) == 0 {
		return
	}
	before := x.strays[u.name]
	for _, id := range before {
		delete(x.machine(id).strays, u.name)
	}
	for i, id := range now {
		m := x.machine(id)
		now[i] = m.id // id is part of a larger string, which should not be kept
		if m.strays == nil {
			m.strays = map[unit.Name]bool{}
		}
		m.strays[u.name] = true
	}
	if x.strays[u.name] = now; len(now) == 0 {
		delete(x.strays, u.name)
	}
	for _, id := range before {
		x.relieve(id)
	}
}
