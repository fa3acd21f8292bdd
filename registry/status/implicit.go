package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// VolumeOwner returns the set to which a volume belongs; empty: none. No admission sees an implicit
// volume come, so it belongs to its unit's set, and gets a record only when the unit is destroyed.
func VolumeOwner(view registry.View, volume string) string {
	if name := implicitUnit(view, volume); name != "" {
		if u := registry.Lookup[registry.Unit](view, registry.UnitKey(name)); u != nil {
			return u.Set
		}
	}
	return registry.Lookup[registry.Owner](view, registry.VolumeOwnerKey(volume)).GetSet()
}

// implicitUnit returns the name of the unit that gets a volume without naming it; empty: none does.
func implicitUnit(view registry.View, volume string) unit.Name {
	name := unit.Name(implicit.Unit(volume))
	if registry.IsSetAside(view, volume, name) {
		return ""
	}
	return name
}

// dataUser says how much a unit needs a volume or directory, which may be its implicit volume.
func (p *Snapshot) dataUser(volume string, name unit.Name) datacheck.User {
	u := datacheck.User{Name: name, Needs: p.needs(name)[volume]}
	if u.Needs != datacheck.Former || implicitUnit(p.View, volume) != name {
		return u
	}
	record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	if record == nil || record.Target == registry.Target_GONE {
		return u
	}
	u.Needs = datacheck.Own
	if about := p.aboutNow(name); about.Global || about.fresh {
		u.Needs = datacheck.Any
	}
	return u
}
