package unitstatus

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// A list is made in windows of names, so that its memory doesn't grow with the number of units.
// Each window looks at every machine's records, so it grows with the machines.
const (
	windowMin        = 2000
	windowPerMachine = 4
)

// window is the names from one up to, not including, another.
type window struct{ from, to string }

// afterNames is greater than every name.
const afterNames = "\xff"

// keys is the range of the window's names that begin with some, each after prefix.
func (w window) keys(prefix, some string) (r registry.Range, ok bool) {
	from, to := max(w.from, some), min(w.to, some+afterNames)
	return registry.Range{From: prefix + from, To: prefix + to}, from < to
}

func (p Units) windowSize() int {
	return max(windowMin, windowPerMachine*len(p.MachinesWithUnits()))
}

// UnitList is an api.Units whose units are described while it is read.
type UnitList struct {
	Units  iter.Seq[api.Unit]
	Stale  time.Duration
	Notice string
}

// Collect returns the whole list.
func (l UnitList) Collect() *api.Units {
	return &api.Units{Units: slices.AppendSeq([]api.Unit{}, l.Units), Stale: l.Stale, Notice: l.Notice}
}

// List yields the units whose names match one of the globs, or all, by name.
func (p Units) List(globs []string) iter.Seq[api.Unit] {
	return func(yield func(api.Unit) bool) {
		wanted, size := newFilter(globs), p.windowSize()
		begin := wanted.prefixes()
		var records []registry.Record
		var w window
		yieldUpTo := func(end string) bool {
			w = window{w.to, end}
			for _, u := range p.describeWindow(w, wanted, begin, records) {
				if !yield(u) {
					return false
				}
			}
			records = records[:0]
			return true
		}
		for _, some := range begin {
			for rec := range p.View.Range(registry.Prefix(registry.UnitsPrefix + some)) {
				name := strings.TrimPrefix(rec.Key, registry.UnitsPrefix)
				if !wanted.matches(unit.Name(name)) {
					continue
				}
				if len(records) == size && !yieldUpTo(name) {
					return
				}
				records = append(records, rec)
			}
		}
		yieldUpTo(afterNames)
	}
}

// describeWindow returns the units of these records, and those that only machines have, by name.
// begin are the filter's prefixes.
func (p Units) describeWindow(w window, wanted filter, begin []string, records []registry.Record) []api.Unit {
	states := p.statesByUnit(w, wanted, begin)
	if pending, _ := w.keys(registry.PendingPrefix, ""); begin[0] == "" {
		p.pended = map[unit.Name]registry.Record{}
		for rec := range p.View.Range(pending) {
			if name := unit.Name(strings.TrimPrefix(rec.Key, registry.PendingPrefix)); wanted.matches(name) {
				p.pended[name] = rec
			}
		}
	}
	out := make([]api.Unit, 0, len(records))
	add := func(name unit.Name, rec registry.Record) {
		if u := p.describe(name, rec, states[name]); u.Known || len(u.States) > 0 {
			out = append(out, u)
		}
		delete(states, name)
	}
	for _, rec := range records {
		add(unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), rec)
	}
	for name := range states {
		add(name, registry.Record{})
	}
	slices.SortFunc(out, func(a, b api.Unit) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return out
}

// EachNamed yields what [Units.Named] returns. It is fastest if the names are sorted.
func (p Units) EachNamed(names []unit.Name) iter.Seq[api.Unit] {
	return func(yield func(api.Unit) bool) {
		for some := range slices.Chunk(names, p.windowSize()) {
			for _, u := range p.Named(some) {
				if !yield(u) {
					return
				}
			}
		}
	}
}
