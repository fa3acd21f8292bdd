package assign

import (
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// bequeathImplicit keeps a unit's implicit volumes in its set when its record is deleted. A request
// to destroy it has done so already, but a rollback destroys new units without one. Without an owner,
// the volumes would keep the set's deployer from using the unit's name again.
func (as *Assigner) bequeathImplicit(c *state.Change, u *state.Unit) {
	const volumesMax = 16 // they must fit the transaction; an admin can grant the others
	if _, isInstance := u.Name.Template(); isInstance && u.Record.Set == "" {
		return // as in ownership.Ledger.BequeathImplicit
	}
	volumes := as.Cluster.ImplicitVolumesOf(u.Name)
	for _, volume := range volumes[:min(len(volumes), volumesMax)] {
		key := registry.VolumeOwnerKey(volume)
		rec, _ := as.Records.Get(key)
		owner, _ := registry.Decode[registry.Owner](rec) // an unreadable record is replaced
		if owner.GetSet() != u.Record.Set {
			c.Put(key, &registry.Owner{Set: u.Record.Set}, rec.Modified)
		}
	}
}
