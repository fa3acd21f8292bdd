package state

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// RunsOnGrant says that a unit's last report still counts although its machine has no lease, because
// the standbys of its volume keep it running.
func RunsOnGrant(view View, id registry.MachineID, name unit.Name, o *registry.Observed) bool {
	if !o.GetGranted() {
		return false
	}
	for rec := range view.Range(registry.Prefix(registry.ReplicaOrdersOf(id))) {
		d, err := registry.Decode[registry.Dataset](rec)
		if err == nil && d.Primary == string(id) && slices.Contains(d.Users, string(name)) {
			return d.RunsOnGrant()
		}
	}
	return false
}

// ServesOnGrant says that a unit was last known to serve on a machine where it runs on a grant.
func (ms *Machines) ServesOnGrant(view View, u *Unit) bool {
	for id, a := range u.Assigned.All() {
		o := u.Observed.At(id)
		if a.Live() && !ms.IsCurrent(id, o) && RunsOnGrant(view, id, u.Name, o.Observed) {
			return o.Serves()
		}
	}
	return false
}
