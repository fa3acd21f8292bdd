package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// UnitSets are sets of units, by another unit. None is empty.
type UnitSets map[unit.Name]map[unit.Name]bool

// Set adds a member to the set of key, or removes it.
func (s UnitSets) Set(key, member unit.Name, in bool) {
	switch {
	case s[key] != nil:
		if SetMember(s[key], member, in); len(s[key]) == 0 {
			delete(s, key)
		}
	case in:
		s[key] = map[unit.Name]bool{member: true}
	}
}

// SetInstance is set, by the unit's template. It ignores units that have none.
func (s UnitSets) SetInstance(name unit.Name, in bool) {
	if !in && len(s) == 0 {
		return
	}
	if template, ok := name.Template(); ok {
		s.Set(template, name, in)
	}
}

// Siblings returns the set of a unit's template.
func (s UnitSets) Siblings(name unit.Name) map[unit.Name]bool {
	if len(s) == 0 {
		return nil
	}
	template, _ := name.Template()
	return s[template]
}

// SetInner sets m[key][inner], and makes the inner map if need be.
func SetInner[K, I comparable, V any](m map[K]map[I]V, key K, inner I, value V) {
	if m[key] == nil {
		m[key] = map[I]V{}
	}
	m[key][inner] = value
}

// DeleteInner deletes m[key][inner], and the inner map with its last entry.
func DeleteInner[K, I comparable, V any](m map[K]map[I]V, key K, inner I) {
	if delete(m[key], inner); len(m[key]) == 0 {
		delete(m, key)
	}
}

// SetMember adds a key to a set, or removes it.
func SetMember[K comparable](set map[K]bool, key K, in bool) {
	if in {
		set[key] = true
	} else {
		delete(set, key)
	}
}

// Emptied is a map with nothing in it. One that was large is not kept: maps never
// give memory back.
func Emptied[K comparable, V any](m map[K]V) map[K]V {
	if len(m) > 1000 {
		return map[K]V{}
	}
	clear(m)
	return m
}

// SortedKeys returns a map's keys in ascending order.
func SortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
