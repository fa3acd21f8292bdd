package placement

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// In a planned move, a unit's new machine fetches or checks its local data before it writes the unit's
// file. Placement only says which data that is; see localdata.go for the rules.

// Carry returns what a unit that comes to a machine has to wait for there; nil if there is nothing.
func (c *Cluster) Carry(name unit.Name, to registry.MachineID) *registry.Carry {
	u := c.units.get(name)
	m := c.machines[to]
	if u == nil || m == nil {
		return nil
	}
	order := &registry.Carry{}
	for _, v := range c.carried(u, m) {
		order.Machine = string(v.on)
		if order.Used == nil {
			order.Used = map[string]int64{}
		}
		order.Used[v.Name] = v.Used
	}
	for _, l := range c.fates(u, m) {
		switch {
		case l.on == to:
		case l.fate == mustBeEmpty && !c.followsPrimary(u):
			order.Machine = string(l.on)
			order.Empty = append(order.Empty, l.Name)
		case l.fate == isOnNetwork && !c.followsPrimary(u):
			order.OnNetwork = append(order.OnNetwork, l.Name)
		}
	}
	return nilIfDone(order)
}

// RestOfCarry returns the part of an earlier result of [Cluster.Carry] that is not done yet. The death of
// the former machine ends nothing: the unit waits for its data.
func (c *Cluster) RestOfCarry(name unit.Name, to registry.MachineID, order *registry.Carry) *registry.Carry {
	u := c.units.get(name)
	m := c.machines[to]
	if order == nil || u == nil || m == nil {
		return nil
	}
	if _, isLost := c.lossOf(u); isLost {
		return order
	}
	rest := &registry.Carry{Machine: order.Machine}
	if len(c.carried(u, m)) > 0 {
		rest.Used = order.Used
	}
	for _, l := range c.fates(u, m) {
		isAround := func(outer string) bool { return isWithin(l.Name, outer) }
		switch {
		case l.on == to || l.fate == staysBehind:
		case slices.Contains(order.OnNetwork, l.Name):
			rest.OnNetwork = append(rest.OnNetwork, l.Name)
		case string(l.on) != order.Machine:
		case slices.Contains(order.Empty, l.Name):
			rest.Empty = append(rest.Empty, l.Name)
			if !l.Empty {
				rest.Filled = l.Name
			}
		case slices.ContainsFunc(slices.Collect(maps.Keys(order.Used)), isAround):
			rest.Used = order.Used
		}
	}
	return nilIfDone(rest)
}

func nilIfDone(order *registry.Carry) *registry.Carry {
	if len(order.Used)+len(order.Empty)+len(order.OnNetwork) == 0 {
		return nil
	}
	slices.Sort(order.Empty)
	slices.Sort(order.OnNetwork)
	return order
}

// StopsBeforeMove says that a unit has data which a second instance on another machine would lack, or
// would write to at the same time.
func (c *Cluster) StopsBeforeMove(name unit.Name) bool {
	u := c.units.get(name)
	if u == nil {
		return false
	}
	isLocal := func(l localLocation) bool { return l.fate != isOnNetwork }
	return slices.ContainsFunc(c.fates(u, nil), isLocal) || c.fencingOf(u) != unit.FencingNone
}

// carried returns what a unit fetches on a machine. All of it is on one other machine.
func (c *Cluster) carried(u *member, to *machine) (found []*volume) {
	for _, v := range c.copiedAround(u, c.fates(u, to), to) {
		if v.on != to.ID && !c.isOccupied(v, u, to) {
			found = append(found, v)
		}
	}
	return found
}

// isOccupied says that a copy of v would replace another unit's data on a machine.
func (c *Cluster) isOccupied(v *volume, u *member, m *machine) bool {
	return c.hasOtherUser(c.volumes.on[v.Name][m.ID], u)
}

// copiedAround returns those of a unit's own copies that a move takes along, and the directories of tied
// units that have one of its own inside. The unit fetches those, too: if it started first, the outer
// directory could not be put in place any more.
func (c *Cluster) copiedAround(u *member, own []localLocation, to *machine) (found []*volume) {
	for _, l := range own {
		if l.fate == isCopied {
			found = append(found, l.volume)
		}
	}
	var paths []string
	for name := range u.volumes() {
		if strings.HasPrefix(name, "/var/lib/") {
			paths = append(paths, name)
		}
	}
	if len(paths) == 0 {
		return found
	}
	for _, other := range c.reachable(u, c.tiedTo)[1:] {
		for _, v := range c.localData(other, to) {
			isAround := slices.ContainsFunc(paths, func(path string) bool { return isWithin(path, v.Name) })
			isNew := !slices.Contains(found, v) && (len(found) == 0 || v.on == found[0].on)
			if isAround && isNew && c.fateOf(v, other, v.on) == isCopied {
				found = append(found, v)
			}
		}
	}
	return found
}

func isWithin(path, tree string) bool { return strings.HasPrefix(path+"/", tree+"/") }

// hasOtherUser says that a directory has the data of a unit which does not move with u.
func (c *Cluster) hasOtherUser(v *volume, u *member) bool {
	if v == nil {
		return false
	}
	for _, name := range v.Users {
		other := c.units.get(name)
		isGone := other == nil || !other.owns || c.hasYielded(other, u)
		if isGone || other == u || c.movesWith(other, u) {
			continue
		}
		_, namesIt := maps.Collect(other.volumes())[v.Name]
		if namesIt && c.latest(v.Name, maps.Keys(c.volumes.users[name])) == v {
			return true
		}
	}
	return false
}

func (c *Cluster) movesWith(a, b *member) bool {
	follows := func(a, b *member) bool { return slices.Contains(a.class.options.MachineOf, string(b.name)) }
	return follows(a, b) || follows(b, a) || slices.Contains(c.groupOf(a), b)
}

// AwaitedDirectory returns local data of a machine that a unit has yet to fetch; empty if there is none.
// hasArrived says that a unit has a machine where it waits for no data, so that an older copy doesn't count.
func (c *Cluster) AwaitedDirectory(id registry.MachineID, hasArrived func(unit.Name, registry.MachineID) bool) string {
	var awaited []string
	for name, copies := range c.volumes.on {
		v := copies[id]
		if v == nil || !unit.IsDirectory(name) && !implicit.Is(name) {
			continue
		}
		for _, user := range v.Users {
			for _, to := range c.PlacedOn(user) {
				if !hasArrived(user, to) && slices.Contains(c.carried(c.units.get(user), c.machines[to]), v) {
					awaited = append(awaited, name)
				}
			}
		}
	}
	if len(awaited) == 0 {
		return ""
	}
	return slices.Min(awaited)
}
