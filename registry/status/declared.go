package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// DeclaredName returns the name under which a volume is declared. A state directory has one owner,
// whether or not a volume stands in for it.
func DeclaredName(volume string) string {
	if dir, isState := unit.StateDirectoryOf(volume); isState {
		return dir
	}
	return volume
}

// DeclaringSets returns the set that owns each declared volume, by [DeclaredName].
func DeclaringSets(view registry.View) map[string]string {
	sets := map[string]string{}
	for set, rec := range registry.Under[string](view, registry.DeclaredDataPrefix) {
		declared, _ := registry.Decode[registry.DeclaredData](rec) // one that can't be read proves nothing
		for _, volume := range declared.GetVolumes() {
			sets[volume] = set
		}
	}
	return sets
}
