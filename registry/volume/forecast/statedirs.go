package forecast

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// withStateVolumes gives units the volumes that take the place of their StateDirectory=, although they
// don't ask for them: those that exist, and those that another unit asks for.
func withStateVolumes(units []Unit, stored map[string]Stored) []Unit {
	asked := map[string]bool{}
	for _, u := range units {
		for _, written := range u.Volumes {
			name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
			asked[name] = true
		}
	}
	units = slices.Clone(units)
	for i := range units {
		u := &units[i]
		for _, written := range u.possible {
			name, _ := u.Name.Expand(written) // unit.File.PossibleVolumes has tried that
			if _, exists := stored[name]; !exists && !asked[name] {
				continue
			}
			path, _ := unit.StateDirectoryOf(written)
			u.Volumes = append(slices.Clip(u.Volumes), written)
			u.directories = slices.DeleteFunc(slices.Clone(u.directories), func(d directory) bool { return d.path == path })
		}
	}
	return units
}

// takesOverDirectory says that a new volume begins with the data of a StateDirectory=, and adds that finding.
func (f *forecast) takesOverDirectory(volume string) bool {
	path, isState := unit.StateDirectoryOf(volume)
	had := func(u Unit) bool {
		return slices.ContainsFunc(u.directories, func(d directory) bool {
			full, _ := u.Name.Expand(d.path) // unit.File.Directories has tried that
			return full == path
		})
	}
	if !isState || !slices.ContainsFunc(f.Before, had) {
		return false
	}
	f.add(remark("into-pool", "@@ gets the data of "+path, "", "; its units are stopped during that copy"), volume)
	return true
}
