package forecast

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Fate is what a change does to the safety of one volume.
type Fate struct {
	Volume      string
	IsUsed      bool // a unit mounts it afterwards
	IsAbandoned bool // it has data, and the change takes its last unit away
	DropsCopies bool // a standby is deleted, or no longer gets the writes
	Reductions  []Reduction
}

// Fates returns the fate of each volume that units name before or after a change, sorted by name.
// The state directories that the change abandons follow.
func Fates(c Change) (fates []Fate) {
	before := layoutOf(withStateVolumes(c.Before, c.Stored)).volumes
	after := layoutOf(withStateVolumes(c.After, c.Stored)).volumes
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		was := before[name]
		is := after[name]
		stored, exists := c.Stored[name]
		fates = append(fates, Fate{
			Volume:      name,
			IsUsed:      is.used(),
			IsAbandoned: exists && was.used() && !is.used(),
			DropsCopies: dropsCopies(was, is, stored) || is.local && was.copies > 1,
			Reductions:  reductionsOf(name, was, is),
		})
	}
	return append(fates, abandonedDirectories(c)...)
}

// abandonedDirectories returns the fate of each directory that loses its last unit: a StateDirectory= that
// is no volume, or a host path with files.
func abandonedDirectories(c Change) (fates []Fate) {
	var kept []string
	for _, u := range c.After {
		for _, d := range u.directories {
			path, _ := u.Name.Expand(d.path) // unit.File.Directories has tried that
			kept = append(kept, path)
		}
		kept = append(kept, stateDirectoriesOf(u, u.Volumes)...)
	}
	for _, u := range c.Before {
		paths := stateDirectoriesOf(u, u.possible)
		for _, d := range u.directories {
			if path, _ := u.Name.Expand(d.path); c.Filled[path] && !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
		for _, path := range paths {
			_, isVolume := c.Stored[unit.StateVolume(path)]
			covers := func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }
			if !isVolume && !slices.ContainsFunc(kept, covers) {
				fates = append(fates, Fate{Volume: path, IsAbandoned: true})
			}
		}
	}
	return fates
}

// stateDirectoriesOf returns the paths that some of a unit's volumes stand for.
func stateDirectoriesOf(u Unit, volumes []string) (paths []string) {
	for _, written := range volumes {
		name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
		if path, isState := unit.StateDirectoryOf(name); isState {
			paths = append(paths, path)
		}
	}
	return paths
}

// keepsItsCopies is also true of a volume that no unit names any more.
func keepsItsCopies(was, is volume) bool { return !is.shared || was.shared && was.copies == is.copies }

func dropsCopies(was, is volume, stored Stored) bool {
	return !keepsItsCopies(was, is) && max(is.copies, 1) < cmp.Or(stored.Copies, was.copies)
}
