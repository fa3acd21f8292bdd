package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// AdmitBack says whether the units of a volume may return to a machine although it is drained or
// cordoned. They have left it for a move that has failed, and can run nowhere else.
func (c *Cluster) AdmitBack(volume string, id registry.MachineID, admit bool) {
	if delete(c.volumes.back, volume); admit {
		c.volumes.back[volume] = id
	}
}

// admitsBack says whether a machine takes a unit back: for its own volumes, those of its group, a
// directory that was refused elsewhere, or because it follows a unit there.
func (c *Cluster) admitsBack(u *member, m *machine) bool {
	if len(c.volumes.back)+len(c.taken) == 0 {
		return false
	}
	away := false
	belongs := slices.Contains(c.waysBack(u), m)
	for _, one := range append([]*member{u}, c.group...) {
		s := one.on(m)
		away = away || s == nil || s.leaving
		belongs = belongs || c.hasVolumeBack(one, m) || c.followsBack(one, m)
	}
	return away && belongs
}

func (c *Cluster) hasVolumeBack(u *member, m *machine) bool {
	for name := range u.volumes() {
		if c.volumes.back[name] == m.ID {
			return true
		}
	}
	return false
}

func (c *Cluster) followsBack(u *member, m *machine) bool {
	if len(u.class.peers) == 0 {
		return false
	}
	for _, other := range m.units {
		if c.hasVolumeBack(other, m) && slices.Contains(c.Followers(other.name), u.name) {
			return true
		}
	}
	return false
}

// openTo returns the machines that a unit may go to.
func (c *Cluster) openTo(u *member) *set {
	open := &c.open
	for _, id := range c.volumes.back {
		m := c.machines[id]
		closed := m != nil && c.ready.has(m.slot) && !open.has(m.slot)
		if closed && m.Outdated == "" && c.admitsBack(u, m) {
			open = new(open.clone())
			open.add(m.slot)
		}
	}
	return open
}
