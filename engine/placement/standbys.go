package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A standby of a replicated volume is judged by the rules for placing the volume's units there. It
// takes up nothing, but other units avoid the ports and resources that those would need.

// SetStandby says whether a machine has a standby copy of a volume.
func (c *Cluster) SetStandby(id registry.MachineID, volume string, is bool) {
	if is {
		put(c.volumes.standbys, id, volume, true)
		return
	}
	delete(c.volumes.standbys[id], volume)
	if len(c.volumes.standbys[id]) == 0 {
		delete(c.volumes.standbys, id)
	}
}

// crowding is 1 if some units would take on m what the units of its standbys need, and else 0.
// Those are counted together, since they may all have one primary.
func (c *Cluster) crowding(m *machine, units ...*member) int {
	if len(c.volumes.standbys) == 0 || c.volumes.standbys[m.ID] == nil {
		return 0
	}
	var wanted, reserved amounts
	mayExclude := !c.conflicts.empty() || !c.victims.empty()
	for _, u := range units {
		wanted.add(u.class.need(m))
		mayExclude = mayExclude || u.class.hasPorts()
	}
	if !mayExclude && wanted == (amounts{}) {
		return 0
	}
	for _, other := range c.usersOf(slices.Collect(maps.Keys(c.volumes.standbys[m.ID]))) {
		if slices.Contains(units, other) || other.on(m) != nil {
			continue
		}
		if slices.ContainsFunc(units, func(u *member) bool { return exclude(u, other) != "" }) {
			return 1
		}
		reserved.add(other.class.need(m))
	}
	for i, free := range m.left(amounts{}) {
		if wanted[i] > 0 && reserved[i] > 0 && wanted[i]+reserved[i] > free {
			return 1
		}
	}
	return 0
}

// drawback ranks a machine that suits some units; 0 is best. A follower that is left behind weighs
// more than a standby, which can be replaced. Another member of their store weighs more, and
// a unit that may have their port most.
func (s *search) drawback(m *machine, leftBehind int, units ...*member) int {
	crowding := s.c.crowding(m, units...)
	if crowding > 0 && s.spared == nil {
		s.spared = m
	}
	const (
		memberWeight = 1 << 16
		rivalWeight  = 1 << 24
	)
	weight := memberWeight*len(s.c.membersBeside(m, units...)) + 2*leftBehind + crowding
	if _, hasRival := rivalOn(m, units...); hasRival {
		weight += rivalWeight
	}
	return weight
}

// sparing completes the reason for the machine that the last search has found.
func (s *search) sparing(found *machine) string {
	if s.spared == nil || s.spared == found {
		return ""
	}
	return ", apart from " + s.c.name(s.spared) + ", which keeps capacity for the units of a standby copy"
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

// Stranded says why units of some volumes can't come to their primary, or have a dead link for
// their address there; empty if neither holds.
func (c *Cluster) Stranded(volumes []string, primary registry.MachineID) string {
	c.settle()
	m, users := c.machines[primary], c.usersOf(volumes)
	if m == nil {
		return ""
	}
	if why := c.refusesUpdates(users, m); why != "" {
		return why
	}
	if !slices.ContainsFunc(users, func(u *member) bool { return !u.staysOn(m) }) {
		return m.whyUnplugged(users)
	}
	return c.refusesUsers(users, m)
}

// refusesUpdates says why a unit stays on a machine only with another version than its own; see keepVersion.
func (c *Cluster) refusesUpdates(users []*member, m *machine) string {
	for _, u := range users {
		if !u.updating || !u.staysOn(m) {
			continue
		}
		if found := c.expelBy(&checks{first: true, withData: true}, u, m); len(found) > 0 {
			return "can't run " + string(u.name) + ": " + found[0].about("it")
		}
	}
	return ""
}

func (u *member) staysOn(m *machine) bool {
	s := u.on(m)
	return s != nil && !s.leaving
}

func (c *Cluster) refusesUsers(users []*member, m *machine) string {
	switch {
	case m.State != Ready:
		return m.Why
	case m.Drained:
		return "is being drained"
	case m.Cordoned:
		return "is cordoned"
	case m.Outdated != "":
		return m.Outdated
	case m.Metadata[registry.FactPool] != registry.PoolBtrfs:
		return "lacks " + registry.FactPool + "=" + registry.PoolBtrfs
	}
	defer func(was []*member) { c.group = was }(c.group)
	c.group = users
	free := m.left(amounts{})
	for _, u := range users {
		if u.staysOn(m) {
			continue
		}
		if found := c.refuseBy(&checks{first: true, withData: true}, u, m); len(found) > 0 {
			return "can't run " + string(u.name) + ": " + found[0].about("it")
		}
		if !free.give(u, m) {
			return free.shortOf(u, m) + " for " + c.groupText()
		}
	}
	return ""
}

// StandbyFor returns the best machine for one more copy of some volumes; empty if none fits. It
// prefers one without other members of the units' stores,
// then one that differs from those with a copy in the units' Spread= keys, then one that has room
// beside its other standbys, and then one with few copies and units.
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
	var best registry.MachineID
	var bestRank [5]int
	for slot := range c.open.all() {
		m := c.bySlot[slot]
		rank := [...]int{len(c.membersBeside(m, users...)), alike(m), 0, copies[m.ID], m.load}
		better := func() bool { return best == "" || slices.Compare(rank[:], bestRank[:]) < 0 }
		if !better() || slices.Contains(have, m.ID) {
			continue
		}
		rank[2] = c.crowding(m, users...) // the costly part
		if better() && c.refusesUsers(users, m) == "" {
			best, bestRank = m.ID, rank
		}
	}
	return best
}

// HasAnyVolume says whether a machine has reported one of some volumes.
func (c *Cluster) HasAnyVolume(id registry.MachineID, volumes []string) bool {
	isThere := func(name string) bool { return c.volumes.on[name][id] != nil }
	return slices.ContainsFunc(withStateDirectory(volumes...), isThere)
}

// UnitsFollowing returns the wanted units that would have to follow some volumes, sorted.
func (c *Cluster) UnitsFollowing(volumes []string) (names []unit.Name) {
	for _, u := range c.usersOf(volumes) {
		names = append(names, u.name)
	}
	return names
}
