package engine

import (
	"iter"
	"log/slog"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// view is the registry as it was at one moment: a registry.View.
type view interface {
	Get(key string) (registry.Record, bool)
	Range(r registry.Range) iter.Seq[registry.Record]
}

// records reads and decodes the registry's records, and knows which of them are faulty.
// Its maps hold only the few units that they concern, so that the many others cost nothing.
type records struct {
	view    // as the registry is, or was when it was last read
	log     *slog.Logger
	cluster *placement.Cluster // knows where a unit is assigned

	cache       map[unit.Name]*unitEntry
	units       unitDecoder
	assignments assignmentDecoder

	reported   map[unit.Name][]registry.MachineID // machines whose records of the unit changed since it was synced
	strays     map[unit.Name][]registry.MachineID // machines that have observed it without an assignment
	pended     map[unit.Name]bool                 // units with a pending record
	unrecorded map[unit.Name]bool                 // units that appear only in other records
	trouble    map[unit.Name]string               // why its wanted state can't be decided
	unreadable map[string]registry.Revision       // records that were already logged as unreadable
}

func newRecords(log *slog.Logger, cluster *placement.Cluster) *records {
	return &records{
		log: log, cluster: cluster, cache: map[unit.Name]*unitEntry{},
		reported: map[unit.Name][]registry.MachineID{}, strays: map[unit.Name][]registry.MachineID{},
		pended: map[unit.Name]bool{}, unrecorded: map[unit.Name]bool{},
		trouble: map[unit.Name]string{}, unreadable: map[string]registry.Revision{},
	}
}

// setView takes a newer view of the registry. What has changed in it must
// be passed to the index's apply, before or after.
func (rd *records) setView(now view) {
	rd.view = now
	rd.cache = emptied(rd.cache)
}

// decidable says whether placement can be asked about a unit that was synced.
func (rd *records) decidable(name unit.Name) bool {
	return rd.trouble[name] == "" && !rd.unrecorded[name]
}

// text returns a unit file; nil if the registry doesn't have it.
func (rd *records) text(h unit.Hash) []byte {
	src, _ := rd.Get(registry.FileKey(h))
	return src.Value
}

// cacheMax is how many units' records are held for the rest of a pass. They
// take about a kilobyte each.
const cacheMax = 100_000

// unit reads what the registry has about a unit.
func (rd *records) unit(name unit.Name) *unitEntry {
	if u := rd.cache[name]; u != nil {
		return u
	}
	return rd.complete(readUnit(rd.view, name, &rd.units))
}

// cacheOnly makes unit fast for these units, however many they are. It is best called before they
// get new places, where their records would be looked for in vain.
func (rd *records) cacheOnly(names []unit.Name) {
	rd.cache = make(map[unit.Name]*unitEntry, len(names))
	rd.eachUnit(names, func(u *unitEntry) { rd.cache[u.name] = u })
}

// eachUnit calls f with what unit returns for each of some units, in their order.
// While f is busy with one, another processor reads the next: a million take seconds.
func (rd *records) eachUnit(names []unit.Name, f func(*unitEntry)) {
	const some = 1000
	ahead := make(chan []unitRecord, 1)
	go func(of view) {
		defer close(ahead)
		var units unitDecoder
		for part := range slices.Chunk(names, some) {
			ahead <- readUnits(of, part, &units)
		}
	}(rd.view)
	for part := range ahead {
		for _, o := range part {
			f(rd.complete(o))
		}
	}
}

// unitRecord is a unit's own record.
type unitRecord struct {
	name unit.Name
	rec  registry.Record // without a revision when there is none
	unit *registry.Unit  // nil when there is none, or it isn't readable
	err  error           // why it isn't readable
}

func (o *unitRecord) take(rec registry.Record, units *unitDecoder) {
	o.rec = rec
	o.unit, o.err = units.decode(rec)
}

func readUnit(of view, name unit.Name, units *unitDecoder) unitRecord {
	o := unitRecord{name: name}
	if rec, ok := of.Get(registry.UnitKey(name)); ok {
		o.take(rec, units)
	}
	return o
}

// readUnits is readUnit for many. Sorted names are often neighbours in the registry, and
// reading on takes a tenth of the time of a lookup.
func readUnits(of view, names []unit.Name, units *unitDecoder) []unitRecord {
	const skippedMax = 3
	read, end := make([]unitRecord, len(names)), registry.Prefix(registry.UnitsPrefix).To
	for i, name := range names {
		read[i].name = name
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
func (rd *records) complete(o unitRecord) *unitEntry {
	name := o.name
	u := &unitEntry{name: name, rec: o.unit, created: o.rec.Created, modified: o.rec.Modified}
	rd.logUnreadable(o.rec, o.err)
	if rd.pended[name] {
		if rec, ok := rd.Get(registry.PendingKey(name)); ok {
			u.pending, u.pended = read[registry.Pending](rd, rec), rec.Modified
		}
	}
	for _, id := range rd.machinesOf(name) {
		if rec, ok := rd.Get(registry.AssignmentKey(id, name)); ok {
			u.assigned.set(id, rd.readAssignment(rec))
		}
		if rec, ok := rd.Get(registry.ObservedKey(id, name)); ok {
			report := read[registry.Observed](rd, rec)
			if report.IsOfNamesake(u.assigned.at(id).Assignment) {
				report.Generation = 0
			}
			u.observed.set(id, observation{report, rec.Modified})
		}
	}
	if len(rd.cache) < cacheMax {
		rd.cache[name] = u
	}
	return u
}

// machinesOf lists the machines that may have records of a unit, sorted.
func (rd *records) machinesOf(name unit.Name) []registry.MachineID {
	ids := slices.Concat(rd.reported[name], rd.strays[name])
	for id := range rd.cluster.Where(name) {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (rd *records) readAssignment(rec registry.Record) assignment {
	a, err := rd.assignments.decode(rec)
	rd.logUnreadable(rec, err)
	return assignment{a, rec.Created, rec.Modified}
}

// read decodes a record; nil when it is unreadable, which is logged once and
// stops nothing else.
func read[T any, P registry.MessageOf[T]](rd *records, rec registry.Record) P {
	m, err := registry.Decode[T, P](rec)
	rd.logUnreadable(rec, err)
	return m
}

// logUnreadable logs an unreadable record once, if err says that it is unreadable.
func (rd *records) logUnreadable(rec registry.Record, err error) {
	if err != nil && rd.unreadable[rec.Key] != rec.Modified {
		rd.unreadable[rec.Key] = rec.Modified
		rd.log.Warn("record skipped", "key", rec.Key, "error", err)
	}
}

// readEvent is the record after e: nil when it is gone, or unreadable.
func readEvent[T any, P registry.MessageOf[T]](rd *records, e registry.Event) P {
	if e.Deleted {
		return nil
	}
	return read[T, P](rd, e.Record)
}
