package attention

import (
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Backups returns those of a unit's volumes, after a call of List for that unit.
func (d *DataLookup) Backups(of unit.Name) []api.BackupStatus {
	return slices.DeleteFunc(slices.Clone(d.list.Backups), func(b api.BackupStatus) bool { return !slices.Contains(b.Units, of) })
}
