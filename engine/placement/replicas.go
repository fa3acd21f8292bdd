package placement

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// HoldVolume says that a volume is replicated, and that units may use it only on the first of these
// machines, whatever machines report. The others have standby copies that are in sync. No machines
// end that.
func (c *Cluster) HoldVolume(name string, on []registry.MachineID) {
	delete(c.volumes.held, name)
	for _, id := range on {
		c.volumes.held[name] = append(c.volumes.held[name], &volume{Volume: Volume{Name: name}, on: id})
	}
}

// heldCopy returns the copy of a replicated volume that units use; nil for other volumes. Only a
// simulation takes for granted that a standby replaces a holder which is lost or drained.
func (c *Cluster) heldCopy(name string) *volume {
	copies := c.volumes.held[name]
	usable := func(v *volume) bool {
		return c.exists(v) && c.machines[v.on].State != Lost && !c.machines[v.on].Drained
	}
	if i := slices.IndexFunc(copies, usable); i >= 0 && c.trial != nil {
		return copies[i]
	}
	if len(copies) == 0 || !c.exists(copies[0]) {
		return nil
	}
	return copies[0]
}

// heldElsewhere says that another machine than m holds one of a unit's replicated volumes.
func (c *Cluster) heldElsewhere(site dataSite, m *machine) bool {
	return slices.ContainsFunc(site.copies, func(copies []*volume) bool { return c.volumes.held[copies[0].Name] != nil && copies[0].on != m.ID })
}

// takenOver returns the volumes of a unit whose holder a simulation has lost, and replaced.
func (c *Cluster) takenOver(name unit.Name) (volumes []string) {
	u := c.units.get(name)
	if u == nil || len(c.volumes.held) == 0 {
		return nil
	}
	for volume := range u.volumes() {
		if v := c.heldCopy(volume); v != nil {
			if holder := c.machines[c.volumes.held[volume][0].on]; holder == nil || holder.ID != v.on && holder.State == Lost {
				volumes = append(volumes, volume)
			}
		}
	}
	return volumes
}

// usersOf returns the wanted units that would have to follow some volumes, by name.
func (c *Cluster) usersOf(volumes []string) (users []*member) {
	for _, name := range volumes {
		for u := range c.volumes.sharers[name] {
			if u.wanted {
				users = append(append(users, u), c.groupOf(u)...)
			}
		}
	}
	slices.SortFunc(users, byName)
	return slices.Compact(users)
}

// RefusesCopy says why the units of some volumes could not run on a machine even if it held them;
// empty: they could.
func (c *Cluster) RefusesCopy(volumes []string, id registry.MachineID) string {
	c.settle()
	m := c.machines[id]
	if m == nil || !m.registered {
		return "is not registered"
	}
	return c.refusesUsers(c.usersOf(volumes), m)
}

func (c *Cluster) refusesUsers(users []*member, m *machine) string {
	switch {
	case m.State != Ready:
		return m.Why
	case m.Drained:
		return "is being drained"
	case m.Cordoned:
		return "is cordoned"
	case m.Metadata[registry.FactPool] != registry.PoolBtrfs:
		return "lacks " + registry.FactPool + "=" + registry.PoolBtrfs
	}
	for _, u := range users {
		k := &checks{first: true}
		if c.machineID(k, u, m, false) && c.meets(k, u, m) && c.conflicting(k, u, m) && c.portsFree(k, u, m) &&
			c.suffices(k, u, m) && c.nameTaken(k, u, m) && c.suits(k, u, m) && c.hasSubjects(k, u, m) {
			continue
		}
		return "can't run " + string(u.name) + ": " + k.found[0].about("it")
	}
	return ""
}

// StandbyFor returns the best machine for one more copy of some volumes; empty if none fits. It
// prefers one that differs from those with a copy in the units' Spread= keys, and then one with
// few copies and units.
func (c *Cluster) StandbyFor(volumes []string, have []registry.MachineID, copies map[registry.MachineID]int) registry.MachineID {
	c.settle()
	users := c.usersOf(volumes)
	alike := func(m *machine) (n int) {
		for _, u := range users {
			for _, key := range u.class.options.Spread {
				for _, id := range have {
					if other := c.machines[id]; other != nil && other.Metadata[key] == m.Metadata[key] {
						n++
					}
				}
			}
		}
		return n
	}
	var best *machine
	for slot := range c.open.all() {
		m := c.bySlot[slot]
		better := best == nil || cmp.Or(cmp.Compare(alike(m), alike(best)), cmp.Compare(copies[m.ID], copies[best.ID]), cmp.Compare(m.load, best.load)) < 0
		if better && !slices.Contains(have, m.ID) && c.refusesUsers(users, m) == "" {
			best = m
		}
	}
	if best == nil {
		return ""
	}
	return best.ID
}
