package placement

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/updateorder"
)

// A StateDirectory= follows its unit whenever the machine that has it is not lost. Placement only says
// so; the new machine fetches it before the unit's file is written.

// Carry returns the directories that a unit is to fetch on a machine; nil if there are none.
func (c *Cluster) Carry(name unit.Name, to registry.MachineID) *registry.Carry {
	u := c.units.get(name)
	m := c.machines[to]
	if u == nil || m == nil {
		return nil
	}
	var order *registry.Carry
	for _, v := range c.carried(u, m) {
		if order == nil {
			order = &registry.Carry{Machine: string(v.on), Used: map[string]int64{}}
		}
		order.Used[v.Name] = v.Used
	}
	return order
}

// carried returns the directories that a unit fetches on a machine. All are on one other machine.
//
// A unit that writes inside the directory of a tied unit fetches that one, too. If it started first, the
// outer directory could not be put in place any more.
func (c *Cluster) carried(u *member, to *machine) []*volume {
	found := c.ownCarried(u, to)
	var paths []string
	for name := range u.volumes() {
		if strings.HasPrefix(name, "/var/lib/") {
			paths = append(paths, name)
		}
	}
	if len(paths) == 0 || u.startsBeforeStop() {
		return found
	}
	for _, other := range c.reachable(u, c.tiedTo)[1:] {
		for _, v := range c.ownCarried(other, to) {
			isAround := slices.ContainsFunc(paths, func(path string) bool { return isWithin(path, v.Name) })
			isFromThere := len(found) == 0 || v.on == found[0].on
			if isAround && isFromThere && !slices.Contains(found, v) {
				found = append(found, v)
			}
		}
	}
	return found
}

func isWithin(path, tree string) bool { return strings.HasPrefix(path+"/", tree+"/") }

// startsBeforeStop says that a unit's old copy goes on writing until the new one serves.
func (u *member) startsBeforeStop() bool {
	order, isSet := unit.OptionValue(&u.class.options, updateorder.Key())
	return isSet && order == updateorder.StartFirst
}

// ownCarried returns those of a unit's own directories that follow it to a machine.
func (c *Cluster) ownCarried(u *member, to *machine) (found []*volume) {
	if len(c.volumes.users[u.name])+len(c.predecessorsOf(u)) == 0 {
		return nil
	}
	for _, written := range u.class.volumes {
		name, _ := u.name.Expand(written) // it was tried before
		if !u.class.isPossible(written) || u.counts(written, name) {
			continue
		}
		dir, _ := unit.StateDirectoryOf(name)
		v := c.lastDirectory(u, dir, to)
		follows := v != nil && c.canFollow(v, u, to)
		if follows && (len(found) == 0 || v.on == found[0].on) {
			found = append(found, v)
		}
	}
	return found
}

// lastDirectory returns the copy of a directory that a unit or its predecessor has used last. A record has
// only the time of its last user. If that is another unit, the machine that u is leaving decides.
func (c *Cluster) lastDirectory(u *member, dir string, to *machine) *volume {
	if v := c.takenOverDirectory(u, dir); v != nil && c.isOnlySuccessor(u, dir) {
		return v
	}
	used := c.volumes.users[u.name]
	latest := c.latest(dir, maps.Keys(used))
	if latest == nil || latest.Users[0] == u.name {
		return latest
	}
	for s := range u.spots() {
		if v := c.volumes.on[dir][s.m.ID]; s.m != to && used[v] && c.exists(v) {
			return v
		}
	}
	return latest
}

func (c *Cluster) canFollow(v *volume, u *member, to *machine) bool {
	from := c.machines[v.on]
	if from == to || from.State == Lost {
		return false
	}
	// The operator moves a path of HostPath=.
	covers := func(hostPath string) bool { return isWithin(v.Name, hostPath) }
	if u.startsBeforeStop() || slices.ContainsFunc(u.class.options.HostPaths(), covers) {
		return false
	}
	return !c.hasOtherUser(v, u) && !c.hasOtherUser(c.volumes.on[v.Name][to.ID], u)
}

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

// AwaitedDirectory returns a directory of a machine that a unit has yet to fetch; empty if there is none.
func (c *Cluster) AwaitedDirectory(id registry.MachineID) string {
	var awaited []string
	for name, copies := range c.volumes.on {
		v := copies[id]
		if v == nil || !unit.IsDirectory(name) {
			continue
		}
		for _, user := range v.Users {
			for _, to := range c.PlacedOn(user) {
				if slices.Contains(c.carried(c.units.get(user), c.machines[to]), v) {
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
