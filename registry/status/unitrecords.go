package status

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
)

// UnitRecords reads the stored records and files of a snapshot's units. What the units do on their
// machines is in package unitstatus.
type UnitRecords struct {
	view      registry.View
	files     *Files
	templates map[unit.Name]*registry.Unit // caches Template
}

// Stored yields the units that aren't being destroyed, by name.
func (r *UnitRecords) Stored() iter.Seq2[unit.Name, *registry.Unit] {
	return func(yield func(unit.Name, *registry.Unit) bool) {
		for rec := range r.view.Range(registry.Prefix(registry.UnitsPrefix)) {
			u, err := registry.Decode[registry.Unit](rec)
			if err != nil || u.GetTarget() == registry.Target_GONE {
				continue
			}
			if !yield(unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), u) {
				return
			}
		}
	}
}

// Known are the names of all units that were submitted, sorted.
func (r *UnitRecords) Known() []unit.Name {
	var names []unit.Name
	for rec := range r.view.Range(registry.Prefix(registry.UnitsPrefix)) {
		names = append(names, unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)))
	}
	return names
}

// Template is the record of an instance's template; nil when there is none that can be read.
func (r *UnitRecords) Template(name unit.Name) *registry.Unit {
	of, ok := name.Template()
	if !ok {
		return nil
	}
	t, looked := r.templates[of]
	if !looked {
		// an unreadable template is reported under its own name
		t = registry.Lookup[registry.Unit](r.view, registry.UnitKey(of))
		if r.templates == nil {
			r.templates = map[unit.Name]*registry.Unit{}
		}
		r.templates[of] = t
	}
	return t
}

// An instance that was made from its template keeps that text while it runs. A start or
// restart takes the template's newest, as systemd does. One that was given a file of its
// own keeps it.

// Behind says whether a file is an earlier text of the template; without a template it
// isn't.
func Behind(template *registry.Unit, file string) bool {
	hasTemplate := template != nil && template.GetTarget() != registry.Target_GONE
	if !hasTemplate || file == "" || file == template.GetFile() {
		return false
	}
	return slices.ContainsFunc(template.GetHistory(), func(v *registry.UnitVersion) bool { return v.GetFile() == file })
}

// About is what a unit's present file says; nothing if the unit is destroyed.
func (r *UnitRecords) About(name unit.Name) About {
	u := registry.Lookup[registry.Unit](r.view, registry.UnitKey(name))
	if u == nil || u.Target == registry.Target_GONE {
		return About{}
	}
	return r.files.About(r.view, unit.Hash(u.File), name)
}

// DataNeeds returns the volumes and directories of a unit's present file, with those of the .volume
// files that it uses.
func (r *UnitRecords) DataNeeds(name unit.Name) map[string]datacheck.Need {
	about := r.About(name)
	if len(about.Makers) == 0 {
		return about.data
	}
	all := map[string]datacheck.Need{}
	for _, maker := range about.Makers {
		for volume, need := range r.About(maker).data {
			if about.Global || about.Fresh {
				need = datacheck.Any
			}
			all[volume] = need
		}
	}
	maps.Copy(all, about.data)
	return all
}
