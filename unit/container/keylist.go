package container

import (
	"maps"
	"slices"
)

// Key is a key that a section of a Quadlet file may have. Without a Name it stands for a whole
// section that is not supported.
type Key struct {
	Section, Name string
	// Taken keys do what they do with podman.
	Taken bool
	// Here says what is different about the others.
	Here string
}

// Keys lists all keys that podman's Quadlet has, by their sections.
func Keys() []Key {
	var all []Key
	for _, kind := range kinds() {
		if kind.keys == nil {
			all = append(all, Key{Section: kind.Section, Here: "not supported: " + kind.why})
			continue
		}
		known := kind.keys()
		for _, name := range slices.Sorted(maps.Keys(known)) {
			k := Key{Section: kind.Section, Name: name, Here: known[name].here}
			if why := known[name].why; why != "" {
				k.Here = "not supported: " + why
			}
			k.Taken = k.Here == ""
			all = append(all, k)
		}
	}
	return all
}
