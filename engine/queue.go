package engine

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// queue holds the units that have to be synced and decided again.
type queue struct {
	dirty    map[unit.Name]bool
	due      map[unit.Name]bool // to be decided first when this engine is elected
	resync   map[unit.Name]bool // to be synced again in this pass: those that require them changed
	sweep    string             // the key from which all units are to be decided again when there is time, to be safe
	sweeping bool               // some of them are dirty: there is time now
}

func newQueue() *queue {
	return &queue{dirty: map[unit.Name]bool{}, due: map[unit.Name]bool{}, resync: map[unit.Name]bool{}}
}

// mark has units decided again.
func (q *queue) mark(names ...unit.Name) {
	for _, name := range names {
		q.dirty[name] = true
	}
}

func (q *queue) markAll(names iter.Seq[unit.Name]) {
	for name := range names {
		q.dirty[name] = true
	}
}

// withDue adds what was due when this engine was elected. It was synced then.
func (q *queue) withDue(todo []unit.Name) []unit.Name {
	if len(q.due) == 0 {
		return todo
	}
	for name := range q.due {
		if !q.dirty[name] {
			todo = append(todo, name)
		}
	}
	q.due = emptied(q.due)
	slices.Sort(todo)
	return todo
}

// sweepMax is how many units are looked at in one pass besides those that are due.
const sweepMax = 2000

// sweepOn marks the next units of the sweep, for the next pass.
func (q *queue) sweepOn(of view) {
	q.sweeping = q.sweep != ""
	if !q.sweeping {
		return
	}
	rest := registry.Range{From: q.sweep, To: registry.Prefix(registry.UnitsPrefix).To}
	q.sweep = ""
	n := 0
	for rec := range of.Range(rest) {
		if n++; n > sweepMax {
			q.sweep = rec.Key
			break
		}
		q.dirty[unit.Name(rec.Key[len(registry.UnitsPrefix):])] = true
	}
}
