package names

import (
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// nameIndex is an index of names that can't be found by the keys of their units.
type nameIndex struct {
	of map[unit.Name]string
	by map[string]map[unit.Name]bool
}

func newNameIndex() nameIndex {
	return nameIndex{of: map[unit.Name]string{}, by: map[string]map[unit.Name]bool{}}
}

// set records a unit's name; empty: it has none.
func (f nameIndex) set(name unit.Name, called string) {
	before := f.of[name]
	if called == before {
		return
	}
	if delete(f.by[before], name); len(f.by[before]) == 0 {
		delete(f.by, before)
	}
	delete(f.of, name)
	if called != "" {
		if f.by[called] == nil {
			f.by[called] = map[unit.Name]bool{}
		}
		f.of[name], f.by[called][name] = called, true
	}
}

func (f nameIndex) units(called string) []unit.Name { return slices.Sorted(maps.Keys(f.by[called])) }

// declaredNames are the names that units have by Name=.
func (d *Directory) declaredNames() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.declared.by))
}

// namesOfUnits returns the names that these units have, at most onMachineMax.
func (d *Directory) namesOfUnits(units []unit.Name) (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range units {
		names = append(names, d.namesOf(u)...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), onMachineMax)]
}

// Claim refuses services with these texts if that would give the same name to units of two different files.
func (d *Directory) Claim(p *status.Snapshot, services iter.Seq2[unit.Name, []byte]) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	claimed := map[string]unit.Name{} // by these changes
	for service, text := range services {
		own, _ := service.Called() // it needs no DNS name of its own to take another's by Name=
		wanted := []string{own}
		if declared := status.ExtraName(service, text); declared != "" && declared != own {
			wanted = append(wanted, declared)
		}
		for _, called := range wanted {
			others := d.declared.units(called)
			if called != own {
				others = append(others, p.WithName(called)...)
			}
			if other := claimed[called]; other != "" {
				others = append(others, other)
			}
			for _, other := range others {
				if name, _ := other.Called(); name != own && !leaving(p.View, other) {
					return api.Conflict("%s: other units would find it as %s, and that is %s; destroy that one first, or choose another Name=", service, called, other)
				}
			}
			claimed[called] = service
		}
	}
	return nil
}

// leaving says whether a unit is there only until machines have dropped it.
func leaving(view registry.View, name unit.Name) bool {
	rec, _ := view.Get(registry.UnitKey(name))
	u, err := registry.Decode[registry.Unit](rec)
	return err == nil && u.GetTarget() == registry.Target_GONE
}
