package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// DataGroup is [Cluster.Group] with the units that only follow: by MachineOf= with a plain name, or to
// a shared volume. It finds in the index what package registry/volume/group defines. It is nil for a
// unit that is not to be on one machine, or if none of the units has volumes. It adds the units to
// seen, and skips those that are in it.
func (c *Cluster) DataGroup(name unit.Name, seen map[unit.Name]bool) (names []unit.Name) {
	first := c.units.get(name)
	hasData := false
	var shared []string
	for next := []*member{first}; len(next) > 0; {
		u := next[len(next)-1]
		next = next[:len(next)-1]
		if u == nil || !u.joins() || seen[u.name] {
			continue
		}
		next = c.companions(u, next)
		for _, peer := range u.class.options.MachineOf {
			next = append(next, c.units.get(unit.Name(peer)))
		}
		if p := c.peers.named[string(u.name)]; p != nil {
			next = slices.AppendSeq(next, maps.Keys(p.followers))
		}
		for volume, shares := range u.volumes() {
			if shares && !slices.Contains(shared, volume) {
				hasData, shared = true, append(shared, volume)
				next = slices.AppendSeq(next, maps.Keys(c.volumes.sharers[volume]))
			}
		}
		if u == first && len(next) == 0 {
			return nil // as most units are
		}
		seen[u.name], names = true, append(names, u.name)
	}
	if !hasData {
		return nil
	}
	return names
}

// IsMissing says that a machine lacks the disk that has a volume, or the directory that it stands for.
func (c *Cluster) IsMissing(name string, id registry.MachineID) bool {
	for _, place := range withStateDirectory(name) {
		if v := c.volumes.on[place][id]; v != nil {
			return v.Missing
		}
	}
	return false
}

// VolumeOn returns the machines that have the current data of a plain volume.
func (c *Cluster) VolumeOn(name string) (machines []string) {
	for _, place := range withStateDirectory(name) {
		for _, v := range c.current(place) {
			machines = append(machines, string(v.on))
		}
		if len(machines) > 0 {
			break
		}
	}
	return machines
}
