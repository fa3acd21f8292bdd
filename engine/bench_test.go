package engine

import (
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/netip"
	"runtime"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/packedmap"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

const benchFile = "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nSpread=rack\n"

// mirror is a registry of benchmarks: as in a registry.Cache, the records are packed.
type mirror struct{ *packedmap.Map }

func (m mirror) Get(key string) (registry.Record, bool) {
	e, ok := m.Map.Get(key)
	return registry.Record{Key: key, Value: e.Value, Created: registry.Revision(e.Created), Modified: registry.Revision(e.Modified)}, ok
}

func (m mirror) Range(r registry.Range) iter.Seq[registry.Record] {
	return func(yield func(registry.Record) bool) {
		for e := range m.Map.Range(r.From, r.To) {
			if !yield(registry.Record{Key: e.Key, Value: e.Value, Created: registry.Revision(e.Created), Modified: registry.Revision(e.Modified)}) {
				return
			}
		}
	}
}

// tell writes records and passes them to an index.
func (m mirror) tell(x *index, revision int64, ops ...registry.Op) {
	changes := make([]packedmap.Change, len(ops))
	for i, op := range ops {
		changes[i].Entry = packedmap.Entry{Key: op.Key, Value: op.Value, Created: revision, Modified: revision}
	}
	m.Apply(changes)
	x.Records.SetView(m)
	for _, op := range ops {
		at := registry.Revision(revision)
		e := registry.Event{Record: registry.Record{Key: op.Key, Value: op.Value, Created: at, Modified: at}}
		if !x.confirm(e) { // all assignments are the engine's own
			x.apply(e, start)
		}
	}
}

// benchIndex is an index of machines that knows of units of one template.
func benchIndex(machines int) (*index, mirror) {
	x := newIndex(slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelError})), Timing{}.WithDefaults(), silent{}, netip.Prefix{})
	m := mirror{packedmap.New()}
	put := func(key string, rec registry.Message) {
		m.tell(x, 1, registry.Op{Key: key, Value: registry.Encode(rec)})
	}
	put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 1})
	for i := range machines {
		id := registry.MachineID(fmt.Sprintf("%032x", i))
		put(registry.MachineKey(id), version.Current.MarkMachine(&registry.Machine{Hostname: fmt.Sprint("h", i)}))
		put(registry.AliveKey(id), &registry.Alive{Incarnation: "boot"})
	}
	m.tell(x, 1, registry.Op{Key: registry.FileKey(unit.HashOf([]byte(benchFile))), Value: []byte(benchFile)})
	x.decided(start)
	return x, m
}

func heap() float64 {
	runtime.GC()
	runtime.GC()
	var now runtime.MemStats
	runtime.ReadMemStats(&now)
	return float64(now.HeapAlloc)
}

// BenchmarkDecide takes new units in, decides where they are to be, and takes in
// what was written about them. The memory of the registry's copy, which the
// engine shares with others, is reported separately.
func BenchmarkDecide(b *testing.B) {
	const units = 100_000
	hash := unit.HashOf([]byte(benchFile))
	value := registry.Encode(&registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1})
	wanted := make([]registry.Op, units)
	for i := range wanted {
		wanted[i] = registry.Op{Key: registry.UnitKey(unit.Name(fmt.Sprintf("load@%d.service", i))), Value: value}
	}
	for b.Loop() {
		x, m := benchIndex(1000)
		before := heap()
		m.tell(x, 2, wanted...)
		changes := x.decided(start)
		if len(changes) != units {
			b.Fatalf("%d changes", len(changes))
		}
		var ops []registry.Op
		for _, c := range changes {
			ops = append(ops, c.Ops...)
		}
		m.tell(x, 3, ops...)
		if changes := x.decided(start); len(changes) != 0 {
			b.Fatalf("%d changes once all is written", len(changes))
		}
		changes, ops = nil, nil
		x.Records.SetView(m)
		both := heap()
		runtime.KeepAlive(x)
		copied := heap() - before
		b.ReportMetric((both-before-copied)/units, "B/unit")
		b.ReportMetric(copied/units, "copy-B/unit")
		runtime.KeepAlive(m)
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/units, "µs/unit")
}

// BenchmarkLearn is how long an engine takes to know of units that are at rest, as a new
// leader must if it followed nothing before.
func BenchmarkLearn(b *testing.B) {
	const units = 100_000
	x, m := benchIndex(1000)
	hash := unit.HashOf([]byte(benchFile))
	value := registry.Encode(&registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1})
	wanted := make([]registry.Op, units)
	for i := range wanted {
		wanted[i] = registry.Op{Key: registry.UnitKey(unit.Name(fmt.Sprintf("load@%d.service", i))), Value: value}
	}
	m.tell(x, 2, wanted...)
	var ops []registry.Op
	for _, c := range x.decided(start) {
		ops = append(ops, c.Ops...)
	}
	m.tell(x, 3, ops...)
	x.decided(start)
	for b.Loop() {
		second := x.clone()
		if err := second.fill(b.Context(), start); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/units, "µs/unit")
}
