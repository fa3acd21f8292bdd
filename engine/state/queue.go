package state

import (
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Queue holds the units that have to be synced and decided again.
type Queue struct {
	Dirty    map[unit.Name]bool
	Due      map[unit.Name]bool // to be decided first when this engine is elected
	Resync   map[unit.Name]bool // to be synced again in this pass: those that require them changed
	Sweep    string             // the key from which all units are to be decided again when there is time, to be safe
	Sweeping bool               // some of them are dirty: there is time now

	// These units are marked when a machine, or another instance, changes.
	Unplaced map[unit.Name]bool // wanted, and refused by machines
	Globals  map[unit.Name]bool // wanted on each machine
	Kept     UnitSets           // where they are, by MinAvailable=; by template
	KeptLast map[unit.Name]bool // where they are, with the last instance of a template that serves

	// Stale is set by a controller that has changed how dirty units are to be described to
	// placement. They are synced again before the next controller decides.
	Stale bool
}

func newQueue() *Queue {
	return &Queue{
		Dirty: map[unit.Name]bool{}, Due: map[unit.Name]bool{}, Resync: map[unit.Name]bool{},
		Unplaced: map[unit.Name]bool{}, Globals: map[unit.Name]bool{}, Kept: UnitSets{}, KeptLast: map[unit.Name]bool{},
	}
}

// Mark has units decided again.
func (q *Queue) Mark(names ...unit.Name) {
	for _, name := range names {
		q.Dirty[name] = true
	}
}

// MarkAll is Mark for a sequence.
func (q *Queue) MarkAll(names iter.Seq[unit.Name]) {
	for name := range names {
		q.Dirty[name] = true
	}
}

// WithDue adds what was due when this engine was elected. It was synced then.
func (q *Queue) WithDue(todo []unit.Name) []unit.Name {
	if len(q.Due) == 0 {
		return todo
	}
	for name := range q.Due {
		if !q.Dirty[name] {
			todo = append(todo, name)
		}
	}
	q.Due = Emptied(q.Due)
	slices.Sort(todo)
	return todo
}

// SweepMax is how many units are looked at in one pass besides those that are due.
const SweepMax = 2000

// SweepOn marks the next units of the sweep, for the next pass.
func (q *Queue) SweepOn(of View) {
	q.Sweeping = q.Sweep != ""
	if !q.Sweeping {
		return
	}
	rest := registry.Range{From: q.Sweep, To: registry.Prefix(registry.UnitsPrefix).To}
	q.Sweep = ""
	n := 0
	for rec := range of.Range(rest) {
		if n++; n > SweepMax {
			q.Sweep = rec.Key
			break
		}
		q.Dirty[unit.Name(rec.Key[len(registry.UnitsPrefix):])] = true
	}
}

// WakeKept marks the units that may have waited for a unit that has changed. They need not be of
// its template, since an instance also keeps the units that it follows. mayKeep says that the unit can
// keep others without being an instance, as a compose replica or a running job does.
func (q *Queue) WakeKept(changed unit.Name, mayKeep bool) {
	if len(q.KeptLast) == 0 {
		return
	}
	if _, isInstance := changed.Template(); isInstance || mayKeep {
		maps.Copy(q.Dirty, q.KeptLast)
		clear(q.KeptLast) // until they are decided
	}
}
