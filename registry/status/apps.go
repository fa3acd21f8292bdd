package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Apps says which units belong to which application. Records and the API call an application a set.
type Apps struct {
	view  registry.View
	units *UnitRecords
}

// Units are the names of the units that belong to a set, sorted. One-off units are left out: a
// plan would remove them.
func (a *Apps) Units(set string) []unit.Name {
	var names []unit.Name
	for name, u := range a.units.Stored() {
		if u.GetSet() == set && !u.GetOneOff() {
			names = append(names, name)
		}
	}
	return names
}

// UnitsWithInstances returns a set's units, sorted, with the instances of its templates that scale or
// start have made: those belong to no set.
func (a *Apps) UnitsWithInstances(set string) (names []unit.Name) {
	for name, u := range a.units.Stored() {
		template := a.units.Template(name)
		isInstance := u.Set == "" && template.GetSet() == set && (u.File == template.File || Behind(template, u.File))
		if u.Set == set || isInstance {
			names = append(names, name)
		}
	}
	return names
}

// SetOf returns the set of a unit; empty if it has none. An instance that scale has added is in its template's.
func (a *Apps) SetOf(name unit.Name) string {
	set := registry.Lookup[registry.Unit](a.view, registry.UnitKey(name)).GetSet()
	if template, isInstance := name.Template(); isInstance && set == "" {
		return registry.Lookup[registry.Unit](a.view, registry.UnitKey(template)).GetSet()
	}
	return set
}
