package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// HoldVolume says that a volume is replicated, and that units may use it only on the first of these
// machines, whatever machines report. The others have standby copies that are in sync. No machines
// end that.
func (c *Cluster) HoldVolume(name string, on []registry.MachineID) {
	delete(c.volumes.held, name)
	delete(c.volumes.restores, name)
	for _, id := range on {
		c.volumes.held[name] = append(c.volumes.held[name], &volume{Volume: Volume{Name: name}, on: id})
	}
}

// SetFailsOver says whether a replicated volume is to have a standby.
func (c *Cluster) SetFailsOver(name string, failsOver bool) {
	delete(c.volumes.failsOver, name)
	if failsOver {
		c.volumes.failsOver[name] = true
	}
}

// heldCopy returns the copy of a replicated volume that units use; nil for other volumes. Only a
// simulation takes for granted that a standby replaces a primary which is lost or drained.
func (c *Cluster) heldCopy(name string) *volume {
	copies := c.volumes.held[name]
	usable := func(v *volume) bool {
		isHandOver := c.trial != nil && c.exists(copies[0]) && c.machines[copies[0].on].State != Lost
		if isHandOver && c.GathersMembers([]string{name}, v.on) {
			return false
		}
		return c.exists(v) && c.machines[v.on].State != Lost && !c.machines[v.on].Drained
	}
	if i := slices.IndexFunc(copies, usable); i >= 0 && c.trial != nil {
		return cmp.Or(c.trial.onward[name], copies[i])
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

// takenOver returns the volumes of a unit whose primary a simulation has lost, and replaced.
func (c *Cluster) takenOver(name unit.Name) (volumes []string) {
	u := c.units.get(name)
	if u == nil || len(c.volumes.held) == 0 {
		return nil
	}
	for volume := range u.volumes() {
		if v := c.heldCopy(volume); v != nil {
			if primary := c.machines[c.volumes.held[volume][0].on]; primary == nil || primary.ID != v.on &&
				primary.State == Lost {
				volumes = append(volumes, volume)
			}
		}
	}
	return volumes
}

// handOn moves volumes on from standbys that have taken over and can't run their units, as the
// volume controller would. It says whether any has moved.
func (t *trial) handOn(refused map[unit.Name][]Refusal) (moved bool) {
	c := t.c
	if len(c.volumes.held) == 0 {
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		volumes := c.takenOver(name)
		if len(volumes) == 0 || c.Stranded(volumes, c.heldCopy(volumes[0]).on) == "" {
			continue
		}
		to := c.StandbyFor(volumes, nil, nil)
		if to == "" {
			continue
		}
		if moved = true; t.onward == nil {
			t.onward = map[string]*volume{}
		}
		for _, v := range volumes {
			t.onward[v] = &volume{Volume: Volume{Name: v}, on: to}
		}
	}
	return moved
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
