package state

import (
	"iter"
	"log/slog"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// View is the registry as it was at one moment: a registry.View.
type View interface {
	Get(key string) (registry.Record, bool)
	Range(r registry.Range) iter.Seq[registry.Record]
}

// Records reads and decodes the registry's records, and knows which of them are faulty.
// Its maps hold only the few units that they concern, so that the many others cost nothing.
type Records struct {
	View    // as the registry is, or was when it was last read
	log     *slog.Logger
	cluster *placement.Cluster // knows where a unit is assigned

	Cache       map[unit.Name]*Unit
	Units       UnitDecoder
	assignments assignmentDecoder

	Reported   map[unit.Name][]registry.MachineID // machines whose records of the unit changed since it was synced
	Strays     map[unit.Name][]registry.MachineID // machines that have observed it without an assignment
	Pended     map[unit.Name]bool                 // units with a pending record
	Unrecorded map[unit.Name]bool                 // units that appear only in other records
	Trouble    map[unit.Name]string               // why its wanted state can't be decided
	Unreadable map[string]registry.Revision       // records that were already logged as unreadable
}

func newRecords(log *slog.Logger, cluster *placement.Cluster) *Records {
	return &Records{
		log: log, cluster: cluster, Cache: map[unit.Name]*Unit{},
		Reported: map[unit.Name][]registry.MachineID{}, Strays: map[unit.Name][]registry.MachineID{},
		Pended: map[unit.Name]bool{}, Unrecorded: map[unit.Name]bool{},
		Trouble: map[unit.Name]string{}, Unreadable: map[string]registry.Revision{},
	}
}

// SetView takes a newer view of the registry. What has changed in it must
// be passed to the index's apply, before or after.
func (rd *Records) SetView(now View) {
	rd.View = now
	rd.Cache = Emptied(rd.Cache)
}

// Decidable says whether placement can be asked about a unit that was synced.
func (rd *Records) Decidable(name unit.Name) bool {
	return rd.Trouble[name] == "" && !rd.Unrecorded[name]
}

// Text returns a unit file; nil if the registry doesn't have it.
func (rd *Records) Text(h unit.Hash) []byte {
	src, _ := rd.Get(registry.FileKey(h))
	return src.Value
}

// CacheMax is how many units' records are held for the rest of a pass. They
// take about a kilobyte each.
const CacheMax = 100_000

// Unit reads what the registry has about a unit.
func (rd *Records) Unit(name unit.Name) *Unit {
	if u := rd.Cache[name]; u != nil {
		return u
	}
	return rd.complete(ReadUnit(rd.View, name, &rd.Units))
}

// CacheOnly makes unit fast for these units, however many they are. It is best called before they
// get new places, where their records would be looked for in vain.
func (rd *Records) CacheOnly(names []unit.Name) {
	rd.Cache = make(map[unit.Name]*Unit, len(names))
	rd.EachUnit(names, func(u *Unit) { rd.Cache[u.Name] = u })
}

// EachUnit calls f with what unit returns for each of some units, in their order.
// While f is busy with one, another processor reads the next: a million take seconds.
func (rd *Records) EachUnit(names []unit.Name, f func(*Unit)) {
	const some = 1000
	ahead := make(chan []UnitRecord, 1)
	go func(of View) {
		defer close(ahead)
		var units UnitDecoder
		for part := range slices.Chunk(names, some) {
			ahead <- ReadUnits(of, part, &units)
		}
	}(rd.View)
	for part := range ahead {
		for _, o := range part {
			f(rd.complete(o))
		}
	}
}

// UnitRecord is a unit's own record.
type UnitRecord struct {
	Name   unit.Name
	Record registry.Record // without a revision when there is none
	Unit   *registry.Unit  // nil when there is none, or it isn't readable
	err    error           // why it isn't readable
}

func (o *UnitRecord) take(rec registry.Record, units *UnitDecoder) {
	o.Record = rec
	o.Unit, o.err = units.Decode(rec)
}

// ReadUnit reads a unit's own record.
func ReadUnit(of View, name unit.Name, units *UnitDecoder) UnitRecord {
	o := UnitRecord{Name: name}
	if rec, ok := of.Get(registry.UnitKey(name)); ok {
		o.take(rec, units)
	}
	return o
}

// ReadUnits is ReadUnit for many. Sorted names are often neighbours in the registry, and
// reading on takes a tenth of the time of a lookup.
func ReadUnits(of View, names []unit.Name, units *UnitDecoder) []UnitRecord {
	const skippedMax = 3
	read, end := make([]UnitRecord, len(names)), registry.Prefix(registry.UnitsPrefix).To
	for i, name := range names {
		read[i].Name = name
	}
	for i := 0; i < len(names); {
		first, skipped := i, 0
		for rec := range of.Range(registry.Range{From: registry.UnitKey(names[i]), To: end}) {
			if unit.Name(rec.Key[len(registry.UnitsPrefix):]) == names[i] {
				read[i].take(rec, units)
				i, skipped = i+1, 0
			} else {
				skipped++
			}
			if i == first || i == len(names) || skipped > skippedMax {
				break
			}
		}
		i = max(i, first+1) // otherwise it has no record
	}
	return read
}

// complete adds to a unit's own record what else the registry has about it.
func (rd *Records) complete(o UnitRecord) *Unit {
	name := o.Name
	u := &Unit{Name: name, Record: o.Unit, Created: o.Record.Created, Modified: o.Record.Modified}
	rd.LogUnreadable(o.Record, o.err)
	if rd.Pended[name] {
		if rec, ok := rd.Get(registry.PendingKey(name)); ok {
			u.Pending, u.Pended = Read[registry.Pending](rd, rec), rec.Modified
		}
	}
	for _, id := range rd.machinesOf(name) {
		if rec, ok := rd.Get(registry.AssignmentKey(id, name)); ok {
			u.Assigned.set(id, rd.ReadAssignment(rec))
		}
		if rec, ok := rd.Get(registry.ObservedKey(id, name)); ok {
			report := Read[registry.Observed](rd, rec)
			if report.IsOfNamesake(u.Assigned.At(id).Assignment) {
				report.Generation = 0
			}
			u.Observed.set(id, Observation{report, rec.Modified})
		}
	}
	if len(rd.Cache) < CacheMax {
		rd.Cache[name] = u
	}
	return u
}

// MachinesOf lists the machines that may have records of a unit, sorted.
func (rd *Records) machinesOf(name unit.Name) []registry.MachineID {
	ids := slices.Concat(rd.Reported[name], rd.Strays[name])
	for id := range rd.cluster.Where(name) {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ReadAssignment decodes an assignment, and logs one that is unreadable.
func (rd *Records) ReadAssignment(rec registry.Record) Assignment {
	a, err := rd.assignments.Decode(rec)
	rd.LogUnreadable(rec, err)
	return Assignment{a, rec.Created, rec.Modified}
}

// Read decodes a record; nil when it is unreadable, which is logged once and
// stops nothing else.
func Read[T any, P registry.MessageOf[T]](rd *Records, rec registry.Record) P {
	m, err := registry.Decode[T, P](rec)
	rd.LogUnreadable(rec, err)
	return m
}

// LogUnreadable logs an unreadable record once, if err says that it is unreadable.
func (rd *Records) LogUnreadable(rec registry.Record, err error) {
	if err != nil && rd.Unreadable[rec.Key] != rec.Modified {
		rd.Unreadable[rec.Key] = rec.Modified
		rd.log.Warn("record skipped", "key", rec.Key, "error", err)
	}
}

// ReadEvent is the record after e: nil when it is gone, or unreadable.
func ReadEvent[T any, P registry.MessageOf[T]](rd *Records, e registry.Event) P {
	if e.Deleted {
		return nil
	}
	return Read[T, P](rd, e.Record)
}

// Modified is the precondition of a record after e: 0 when it is gone.
func Modified(e registry.Event) registry.Revision {
	if e.Deleted {
		return 0
	}
	return e.Modified
}

// SetOf returns a unit's set. An instance without one, as the engine or clusterctl scale makes
// it, counts for the set of its template.
func (rd *Records) SetOf(u *Unit, templates *UnitDecoder) string {
	if template, ok := u.Name.Template(); ok && u.Record.GetSet() == "" {
		return ReadUnit(rd, template, templates).Unit.GetSet()
	}
	return u.Record.GetSet()
}
