package status

import (
	"iter"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// RemovedMachines yields the machines that are still remembered as removed. A record that can't be read is nil.
func RemovedMachines(view registry.View) iter.Seq2[registry.MachineID, *registry.Removed] {
	return func(yield func(registry.MachineID, *registry.Removed) bool) {
		for rest, rec := range registry.Under[string](view, registry.SettingsPrefix) {
			first, _, _ := strings.Cut(rest, "/")
			id := registry.MachineID(first)
			if rec.Key == registry.RemovedKey(id) && !yield(id, registry.Lookup[registry.Removed](view, rec.Key)) {
				return
			}
		}
	}
}
