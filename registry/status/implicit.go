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

// implicitUser corrects the user of a volume on m, if that is the unit's implicit volume.
func (p *Snapshot) implicitUser(u datacheck.User, volume string, m registry.MachineID) datacheck.User {
	if u.Needs != datacheck.Former || implicitUnit(p.View, volume) != u.Name {
		return u
	}
	record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.Name))
	if record == nil || record.Target == registry.Target_GONE {
		return u
	}
	u.Needs = datacheck.Own
	if about := p.aboutNow(u.Name); about.Global || about.fresh {
		u.Needs = datacheck.Any
	}
	assigned := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(m, u.Name))
	u.Here = assigned != nil && assigned.Target != registry.Target_GONE
	return u
}
