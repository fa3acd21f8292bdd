package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// A release destroys a renamed unit only at its end, so that it can go back. Until then, that unit's
// directories are not abandoned, and its successor would start on empty ones.

// Succession is the units of a release that take over from others.
type Succession struct {
	Predecessors []unit.Name
	Successors   map[unit.Name]bool
}

// SetSuccession says what a set's release is replacing now. The zero value ends that.
func (c *Cluster) SetSuccession(set string, s Succession) {
	delete(c.volumes.successions, set)
	if len(s.Predecessors) > 0 && len(s.Successors) > 0 {
		c.volumes.successions[set] = s
	}
}

// predecessorsOf returns the units from which u may take directories over.
func (c *Cluster) predecessorsOf(u *member) []unit.Name {
	for _, s := range c.volumes.successions { // a unit is in one set
		if s.Successors[u.name] {
			return s.Predecessors
		}
	}
	return nil
}

// takenOverDirectory returns the directory that u gets from a predecessor. It is nil if u has used one
// since, or if the predecessors have several: nothing tells which of those is meant.
func (c *Cluster) takenOverDirectory(u *member, dir string) (found *volume) {
	if !unit.IsDirectory(dir) {
		return nil
	}
	instance, isInstance := u.name.Instance()
	for _, name := range c.predecessorsOf(u) {
		if other, _ := name.Instance(); isInstance && other != instance {
			continue
		}
		switch v := c.latest(dir, maps.Keys(c.volumes.users[name])); {
		case found == nil:
			found = v
		case v != nil && v != found:
			return nil
		}
	}
	own := c.latest(dir, maps.Keys(c.volumes.users[u.name]))
	if found != nil && own != nil && own.Used >= found.Used {
		return nil
	}
	return found
}

// hasYielded says that other is a predecessor of u, and is not to run any more.
func (c *Cluster) hasYielded(other, u *member) bool {
	return !other.wanted && slices.Contains(c.predecessorsOf(u), other.name)
}

// isOnlySuccessor says that all units which want a StateDirectory= move with u.
func (c *Cluster) isOnlySuccessor(u *member, dir string) bool {
	for other := range c.volumes.sharers[unit.StateVolume(dir)] {
		if other != u && other.wanted && !c.movesWith(other, u) {
			return false
		}
	}
	return true
}
