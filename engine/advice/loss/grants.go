package loss

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// user is a unit on the primary of a replicated volume that it uses.
type user struct {
	name unit.Name
	on   registry.MachineID
}

// readGrantors returns the standbys that together keep each unit running without the registry. A unit
// has none unless all its datasets have an open grant, and it was started under that.
func readGrantors(p *status.Snapshot) map[user][]registry.MachineID {
	all, ungranted := map[user][]registry.MachineID{}, map[user]bool{}
	for _, rec := range registry.Under[string](p.View, registry.DatasetsPrefix) {
		d, err := registry.Decode[registry.Dataset](rec)
		if err != nil {
			continue
		}
		grantors := d.PrimaryGrant().GetGrantors()
		isOpen := d.PrimaryGrant().GetOpen() && len(grantors) > 0 && !d.InElection()
		for _, name := range d.Users {
			u := user{unit.Name(name), registry.MachineID(d.Primary)}
			if !isOpen || !registry.Lookup[registry.Observed](p.View, registry.ObservedKey(u.on, u.name)).GetGranted() {
				ungranted[u] = true
			}
			for _, id := range grantors {
				all[u] = append(all[u], registry.MachineID(id))
			}
		}
	}
	for u := range ungranted {
		delete(all, u)
	}
	return all
}

// keepsGrant says that a unit's standbys would keep it running on its machine without the registry.
func (j *judgement) keepsGrant(name unit.Name, on registry.MachineID) bool {
	grantors := j.grantors[user{name, on}]
	isGone := func(id registry.MachineID) bool { return !j.reachable[id] || slices.Contains(j.lost, id) }
	return len(grantors) > 0 && !slices.ContainsFunc(grantors, isGone)
}
