package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// A unit with StateDirectory= and without Copies= lists both the directory and the volume that would
// stand for it; see unit.Storage.PossibleVolumes. The volume counts if the cluster has it, or if another
// unit asks for it. Otherwise the directory does.

// isPossible says that one of a class's volumes, as it is written, is such a volume.
func (k *class) isPossible(written string) bool {
	dir, isState := unit.StateDirectoryOf(written)
	return isState && slices.Contains(k.volumes, dir)
}

// counts says whether a name in a class's volumes is a place of a unit's data now.
func (u *member) counts(written, name string) bool {
	k := u.class
	if !unit.IsDirectory(written) {
		return !k.isPossible(written) || k.index.hasStateVolume(name)
	}
	return !slices.ContainsFunc(k.volumes, func(volume string) bool {
		dir, isState := unit.StateDirectoryOf(volume)
		if !isState || !isWithin(written, dir) {
			return false
		}
		full, _ := u.name.Expand(volume) // it was tried before
		return k.index.hasStateVolume(full)
	})
}

func (vs *volumes) hasStateVolume(name string) bool {
	if len(vs.on[name])+len(vs.held[name]) > 0 {
		return true
	}
	for u := range vs.sharers[name] {
		asks := func(written string) bool {
			full, _ := u.name.Expand(written) // it was tried before
			return full == name && !u.class.isPossible(written)
		}
		if u.owns && slices.ContainsFunc(u.class.volumes, asks) {
			return true
		}
	}
	return false
}

// DataOf returns those of a unit's Volumes that count now, with their specifiers.
func (c *Cluster) DataOf(name unit.Name) []string {
	u := c.units.get(name)
	if u == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(u.class.volumes), func(written string) bool {
		full, _ := name.Expand(written) // it was tried before
		return !u.counts(written, full)
	})
}

// stateDirectory returns the directory whose data a new volume will begin with; nil if there is none.
// It is that of the unit, or else that of a unit which shares the volume.
func (c *Cluster) stateDirectory(u *member, volumeName string) []*volume {
	dir, isState := unit.StateDirectoryOf(volumeName)
	if !isState {
		return nil
	}
	if v := c.takenOverDirectory(u, dir); v != nil {
		return []*volume{v}
	}
	for _, user := range append([]*member{u}, slices.SortedFunc(maps.Keys(c.volumes.sharers[volumeName]), byName)...) {
		if own := c.latest(dir, maps.Keys(c.volumes.users[user.name])); own != nil {
			return []*volume{own}
		}
	}
	return c.copies(u, dir, false)
}

// withStateDirectory returns the names under which machines may report a volume's data.
func withStateDirectory(volumes ...string) []string {
	names := slices.Clone(volumes)
	for _, name := range volumes {
		if dir, isState := unit.StateDirectoryOf(name); isState {
			names = append(names, dir)
		}
	}
	return names
}
