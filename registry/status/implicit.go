package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// VolumeOwner returns the set to which a volume belongs; empty: none. No admission sees an implicit
// volume come, so it belongs to its unit's set, and gets a record only when the unit is destroyed.
func VolumeOwner(view registry.View, volume string) string {
	if name := ImplicitUnit(view, volume); name != "" {
		if u := registry.Lookup[registry.Unit](view, registry.UnitKey(name)); u != nil {
			return u.Set
		}
	}
	return registry.Lookup[registry.Owner](view, registry.VolumeOwnerKey(volume)).GetSet()
}

// ImplicitUnit returns the name of the unit that gets a volume without naming it; empty: none does.
func ImplicitUnit(view registry.View, volume string) unit.Name {
	name := unit.Name(implicit.Unit(volume))
	if registry.IsSetAside(view, volume, name) {
		return ""
	}
	return name
}
