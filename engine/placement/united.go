package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// The volumes of an application with confirm=always are one dataset. Placement only makes sure that
// new ones begin beside the others. Existing volumes are moved by the volume controller, and their
// units follow them, as they do after a failover.

// SetUnited says whether some volumes belong on one machine, although no unit ties them.
func (c *Cluster) SetUnited(volumes []string, are bool) {
	for _, name := range volumes {
		if are {
			c.volumes.united[name] = volumes
		} else {
			delete(c.volumes.united, name)
		}
	}
}

// unitedWith returns the volumes that belong on one machine with a unit's own.
func (c *Cluster) unitedWith(u *member) []string {
	if len(c.volumes.united) == 0 {
		return nil
	}
	for name, shared := range u.volumes() {
		if all := c.volumes.united[name]; shared && all != nil {
			return all
		}
	}
	return nil
}

// firstExisting returns one of some volumes that a machine has, a replicated one if possible; nil if all are new.
func (c *Cluster) firstExisting(names []string) *volume {
	for _, name := range names {
		if v := c.heldCopy(name); v != nil {
			return v
		}
	}
	for _, name := range names {
		if copies := c.current(name); len(copies) > 0 {
			return copies[0]
		}
	}
	return nil
}

// unitedSite is the site of a unit whose own volumes are all new.
func (c *Cluster) unitedSite(u *member) dataSite {
	v := c.firstExisting(c.unitedWith(u))
	if v == nil {
		return dataSite{}
	}
	return dataSite{copies: [][]*volume{{v}}, machines: c.machines[v.on].alone()}
}

// unitedFounders is coFounders for united volumes, while no machine has any of them.
func (c *Cluster) unitedFounders(u *member, to []*member) []*member {
	names := c.unitedWith(u)
	if c.firstExisting(names) != nil {
		return to
	}
	for _, name := range names {
		to = slices.AppendSeq(to, maps.Keys(c.volumes.sharers[name]))
	}
	return to
}

// RefusesUnion is [Cluster.RefusesCopy] for volumes whose units have not shared a machine yet, and so
// may exclude each other.
func (c *Cluster) RefusesUnion(volumes []string, id registry.MachineID) string {
	users := c.usersOf(volumes)
	for i, u := range users {
		for _, other := range users[:i] {
			if why := exclude(u, other); why != "" {
				return "can't run them: " + why
			}
		}
	}
	return c.RefusesCopy(volumes, id)
}

// VolumeBytes returns the size of some volumes on a machine, as far as it has reported them.
func (c *Cluster) VolumeBytes(id registry.MachineID, volumes []string) (bytes uint64) {
	for _, name := range volumes {
		if v := c.volumes.on[name][id]; v != nil {
			bytes += v.Bytes
		}
	}
	return bytes
}
