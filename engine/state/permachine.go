package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// PerMachine holds something for some machines, sorted by their ids. Most units
// are on one machine, where a map would take several times as much memory.
type PerMachine[T any] []machineValue[T]

type machineValue[T any] struct {
	id   registry.MachineID
	what T
}

func (p PerMachine[T]) find(id registry.MachineID) (int, bool) {
	return slices.BinarySearchFunc(p, id, func(h machineValue[T], id registry.MachineID) int { return cmp.Compare(h.id, id) })
}

// Get returns the value for a machine, and whether there is one.
func (p PerMachine[T]) Get(id registry.MachineID) (what T, ok bool) {
	i, ok := p.find(id)
	if ok {
		what = p[i].what
	}
	return what, ok
}

// At is what there is for a machine; the zero value when there is nothing.
func (p PerMachine[T]) At(id registry.MachineID) T {
	what, _ := p.Get(id)
	return what
}

func (p *PerMachine[T]) set(id registry.MachineID, what T) {
	i, ok := p.find(id)
	if ok {
		(*p)[i].what = what
		return
	}
	if *p == nil {
		*p = make(PerMachine[T], 0, 1)
	}
	*p = slices.Insert(*p, i, machineValue[T]{id, what})
}

// All goes through it in the order of the ids.
func (p PerMachine[T]) All() iter.Seq2[registry.MachineID, T] {
	return func(yield func(registry.MachineID, T) bool) {
		for _, h := range p {
			if !yield(h.id, h.what) {
				return
			}
		}
	}
}
