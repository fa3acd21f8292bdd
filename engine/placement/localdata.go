package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// A unit's local data is what it writes outside named volumes: directories of its machine, and the
// volumes that the machine has made for its image. This file decides what a move does to each of them.

// fate is what becomes of a directory or an image's volume when its unit goes to another machine.
type fate int

const (
	holdsUnit    fate = iota // the unit can't go
	isCopied                 // the new machine fetches it before the unit starts
	mustBeEmpty              // the unit starts elsewhere once it has stopped, and has left no file
	isOnNetwork              // the new machine must have it on a network file system, too
	isInsideCopy             // it travels in the copy of a directory around it
	staysBehind              // the unit goes without it
)

// localLocation is one directory or image's volume of a unit.
type localLocation struct {
	*volume
	fate fate
}

// localData returns a unit's directories and image's volumes, the last used first. to is the machine that
// the unit is coming to, whose older copies don't count; nil if there is none.
func (c *Cluster) localData(u *member, to *machine) (found []*volume) {
	if !c.mayHaveData(u) || len(c.volumes.on) == 0 {
		return nil
	}
	paths := u.class.options.DataPaths(u.name)
	for name := range u.volumes() {
		if unit.IsDirectory(name) && !slices.Contains(paths, name) {
			paths = append(paths, name)
		}
	}
	for _, path := range paths {
		if v := c.directoryOf(u, path, to); v != nil {
			found = append(found, v)
		}
	}
	found = append(found, c.implicitVolumes(u)...)
	slices.SortFunc(found, func(a, b *volume) int { return cmp.Or(byUse(a, b), cmp.Compare(a.Name, b.Name)) })
	return found
}

// directoryOf returns the copy of a directory that has a unit's data; nil if there is none. A record names
// only a few users, and has the time of the last one. If that is another unit, u's machine decides.
// The directory of a destroyed unit counts unless several might be meant.
func (c *Cluster) directoryOf(u *member, dir string, to *machine) *volume {
	if v := c.takenOverDirectory(u, dir); v != nil {
		return v
	}
	used := c.volumes.users[u.name]
	latest := c.latest(dir, maps.Keys(used))
	if latest != nil && latest.Users[0] == u.name {
		return latest
	}
	for s := range u.spots() {
		v := c.volumes.on[dir][s.m.ID]
		if s.m == to || v == nil || !c.exists(v) {
			continue
		}
		if used[v] || len(v.Users) >= registry.VolumeUsersMax {
			return v
		}
	}
	isAmbiguous := len(c.volumes.abandoned[dir]) > 1 && !u.isReplica() || len(c.predecessorsOf(u)) > 0
	if latest != nil || isAmbiguous {
		return latest
	}
	return c.inherited(u, dir)
}

// implicitVolumes returns the latest copies of the volumes that machines have made for a unit's
// image, unless the unit's file names them.
func (c *Cluster) implicitVolumes(u *member) (found []*volume) {
	used := c.volumes.users[u.name]
	for v := range used {
		if u.class.options.Global || !implicit.Is(v.Name) {
			continue
		}
		_, isNamed := maps.Collect(u.volumes())[v.Name]
		if !isNamed && c.latest(v.Name, maps.Keys(used)) == v {
			found = append(found, v)
		}
	}
	return found
}

// fates says what a unit's next move does to its local data. to is as in [Cluster.localData].
func (c *Cluster) fates(u *member, to *machine) []localLocation {
	data := c.localData(u, to)
	if len(data) == 0 || c.startsEmpty(u) {
		return nil
	}
	all := make([]localLocation, len(data))
	for i, v := range data {
		all[i] = localLocation{v, c.fateOf(v, u, data[0].on)}
	}
	outer := c.copiedAround(u, all, to)
	for i, l := range all {
		isAround := func(v *volume) bool { return v != l.volume && v.on == l.on && isWithin(l.Name, v.Name) }
		isLeft := l.fate == holdsUnit || l.fate == mustBeEmpty
		if isLeft && slices.ContainsFunc(outer, isAround) {
			all[i].fate = isInsideCopy
		} else if l.fate == holdsUnit && c.followsPrimary(u) {
			all[i].fate = staysBehind
		}
	}
	return all
}

// fateOf judges one copy by itself. A move fetches from one machine only, which is from.
func (c *Cluster) fateOf(v *volume, u *member, from registry.MachineID) fate {
	switch {
	case v.OnNetwork:
		return isOnNetwork
	case c.isMovedByOperator(v, u):
		return staysBehind
	case v.on != from || c.machines[v.on].State == Lost || v.Missing:
		return holdsUnit
	case c.canBeCopied(v, u):
		return isCopied
	case v.Empty && c.limitedCarriers == 0:
		return mustBeEmpty
	}
	return holdsUnit
}

// isMovedByOperator says that the rules of HostPath= decide about a directory: it is one that the unit
// stays with by them, or an operator sends the unit to a machine that has content there.
func (c *Cluster) isMovedByOperator(v *volume, u *member) bool {
	return slices.ContainsFunc(u.class.options.HostPaths(), func(path string) bool {
		if !isWithin(v.Name, path) {
			return false
		}
		chosen := c.chosenFor(u)
		p := c.probed(path)
		isThere := chosen != nil && p != nil && p.present.has(chosen.slot)
		return u.staysWith(path) || isThere
	})
}

// canBeCopied says that a copy is a StateDirectory= or an image's volume, and has only the data of u and
// of the units that move with it.
func (c *Cluster) canBeCopied(v *volume, u *member) bool {
	if !unit.IsDirectory(v.Name) {
		return c.limitedCarriers == 0 && !c.hasOtherUser(v, u)
	}
	isItsVolume := func(written string) bool {
		name, _ := u.name.Expand(written) // it was tried before
		return name == unit.StateVolume(v.Name) && u.class.isPossible(written)
	}
	isContested := !c.volumes.users[u.name][v] && !c.isOnlySuccessor(u, v.Name)
	return slices.ContainsFunc(u.class.volumes, isItsVolume) && !isContested && !c.hasOtherUser(v, u)
}

// followsPrimary says that a unit, or another of its group, has a standby. Its local data must not hold it
// then, or no failover could happen.
func (c *Cluster) followsPrimary(u *member) bool {
	return slices.ContainsFunc(append(c.groupOf(u), u), func(one *member) bool {
		for name := range one.volumes() {
			if c.volumes.failsOver[name] {
				return true
			}
		}
		return one.class.options.Replication().Copies > 1
	})
}

// holdingCopies returns the local data that a unit can't leave.
func (c *Cluster) holdingCopies(u *member) (found []*volume) {
	for _, l := range c.fates(u, nil) {
		if l.fate == holdsUnit {
			found = append(found, l.volume)
		}
	}
	return found
}

// occupied returns the machines where another unit has a directory that u would bring, with its path.
func (c *Cluster) occupied(u *member) map[*machine]string {
	var paths map[*machine]string
	for _, l := range c.fates(u, nil) {
		if l.fate != isCopied || !unit.IsDirectory(l.Name) || c.followsPrimary(u) {
			continue
		}
		for _, m := range c.othersWith(l.Name, u) {
			if paths == nil {
				paths = map[*machine]string{}
			}
			if m.ID != l.on {
				paths[m] = l.Name
			}
		}
	}
	return paths
}

// othersWith returns the machines where a StateDirectory= has the data of a unit that doesn't move with
// u, or is about to.
func (c *Cluster) othersWith(dir string, u *member) (machines []*machine) {
	for id, v := range c.volumes.on[dir] {
		if c.exists(v) && c.hasOtherUser(v, u) {
			machines = append(machines, c.machines[id])
		}
	}
	for other := range c.volumes.sharers[unit.StateVolume(dir)] {
		if other != u && other.wanted && !c.movesWith(other, u) {
			machines = other.placed(machines)
		}
	}
	return machines
}

// isSoleWriterOnNetwork says that a unit writes to a directory on a network file system, and is not one of
// several instances that share that directory.
func (c *Cluster) isSoleWriterOnNetwork(u *member) bool {
	return slices.ContainsFunc(c.fates(u, nil), func(l localLocation) bool {
		if l.fate != isOnNetwork || c.followsPrimary(u) { // a standby brings its own fencing
			return false
		}
		isCommon := u.isReplica() && slices.Contains(u.class.volumes, l.Name) // as written, so without %i
		return !isCommon || c.countReplicas(u).launched < 2
	})
}
