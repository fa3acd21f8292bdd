package engine

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// unitSets are sets of units, by another unit. None is empty.
type unitSets map[unit.Name]map[unit.Name]bool

// set adds a member to the set of key, or removes it.
func (s unitSets) set(key, member unit.Name, in bool) {
	switch {
	case s[key] != nil:
		if setMember(s[key], member, in); len(s[key]) == 0 {
			delete(s, key)
		}
	case in:
		s[key] = map[unit.Name]bool{member: true}
	}
}

// setInstance is set, by the unit's template. It ignores units that have none.
func (s unitSets) setInstance(name unit.Name, in bool) {
	if !in && len(s) == 0 {
		return
	}
	if template, ok := name.Template(); ok {
		s.set(template, name, in)
	}
}

// siblings returns the set of a unit's template.
func (s unitSets) siblings(name unit.Name) map[unit.Name]bool {
	if len(s) == 0 {
		return nil
	}
	template, _ := name.Template()
	return s[template]
}

// setInner sets m[key][inner], and makes the inner map if need be.
func setInner[K, I comparable, V any](m map[K]map[I]V, key K, inner I, value V) {
	if m[key] == nil {
		m[key] = map[I]V{}
	}
	m[key][inner] = value
}

// deleteInner deletes m[key][inner], and the inner map with its last entry.
func deleteInner[K, I comparable, V any](m map[K]map[I]V, key K, inner I) {
	if delete(m[key], inner); len(m[key]) == 0 {
		delete(m, key)
	}
}

func setMember[K comparable](set map[K]bool, key K, in bool) {
	if in {
		set[key] = true
	} else {
		delete(set, key)
	}
}

// emptied is a map with nothing in it. One that was large is not kept: maps never
// give memory back.
func emptied[K comparable, V any](m map[K]V) map[K]V {
	if len(m) > 1000 {
		return map[K]V{}
	}
	clear(m)
	return m
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
