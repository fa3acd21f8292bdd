package engine

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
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
			a := x.Records.ReadAssignment(rec)
			x.Cluster.Put(x.Machines.Entry(m).ID, name, placement.Place{Since: a.Created, Leaving: a.Leaving()})
		}
	case registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok && !x.Cluster.IsOn(m, name) {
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
	x.Cluster.Expect(names[:len(events)])
}

// loadedUnit is a unit that was loaded, and stands for the next ones: instances that were started
// together follow each other, and differ only by their names unless their file has specifiers.
type loadedUnit struct {
	placement.Unit
	rec      *registry.Unit // as the decoder shares it; nil: the unit stands for no other
	template unit.Name
}

func (x *index) loadUnit(name unit.Name, rec registry.Record) {
	said, err := x.Records.Units.Decode(rec)
	x.Records.LogUnreadable(rec, err)
	x.loading = state.Unit{Name: name, Record: said, Modified: rec.Modified}
	u := &x.loading
	places, known := x.Cluster.Standing(name) // known: it changed while the list was being delivered
	if x.Queue.Dirty[name] || known || u.WantedItself() != (places == 1) || !u.WantedItself() && (places > 0 || u.Record.GetTarget() != registry.Target_INACTIVE) {
		x.Queue.Dirty[name] = true
		return
	}
	is := &x.loaded
	if is.rec == said && name.HasTemplate(is.template) {
		x.Cluster.SetLike(name, &is.Unit)
	} else if !x.loadFirst(u) {
		x.Queue.Dirty[name] = true
		return
	}
	x.Files.Refer(state.Sources(is.Source), 1)
	x.hooks.UnitLoaded.Call(u, &is.Unit)
}

// loadFirst gives placement a unit that differs from the one before; false if it needs a full sync.
func (x *index) loadFirst(u *state.Unit) bool {
	x.loaded = loadedUnit{Unit: x.toPlacement(u, placement.Unit{Name: u.Name})}
	is := &x.loaded
	if x.Records.Trouble[u.Name] != "" || is.OnSeveral() || is.MoveTo != "" || is.Options.MinAvailable.IsSet() {
		return false
	}
	for _, needsSync := range x.hooks.NeedsSync.All {
		if needsSync(u, &is.Unit) {
			return false
		}
	}
	x.Cluster.SetUnit(is.Unit)
	if f := x.Files.ByHash[unit.Hash(u.Record.File)]; u.WantedItself() && len(is.Unfit) == 0 && f.Same != nil && u.Name.HasTemplate(f.SameOf) {
		is.rec, is.template = u.Record, f.SameOf
	}
	return true
}

// finishLoad is called once the whole first list has been loaded.
func (x *index) finishLoad(now time.Time) {
	x.judgeMachines(now) // units are at rest only on machines that are ready
	x.Queue.MarkAll(x.Cluster.Unrecorded())
	x.Queue.MarkAll(x.Cluster.AllRequired()) // their groups are decided with them
	x.Queue.MarkAll(x.Cluster.Awaited())     // are they active?
	x.Listed, x.Queue.Sweep = true, registry.UnitsPrefix
}
