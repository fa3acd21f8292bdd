package forecast

import (
	"maps"
	"slices"
	"strings"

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
			name, _ := u.Name.Expand(written) // unit.Storage.PossibleVolumes has tried that
			if _, exists := stored[name]; !exists && !asked[name] {
				continue
			}
			path, _ := unit.StateDirectoryOf(written)
			u.Volumes = append(slices.Clip(u.Volumes), written)
			isInVolume := func(d directory) bool { return strings.HasPrefix(d.path+"/", path+"/") }
			u.directories = slices.DeleteFunc(slices.Clone(u.directories), isInVolume)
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

// withoutBackup returns the paths of StateDirectory= that Backup= does not cover, by unit or template. That
// is so if the unit has named volumes. With a standby, they are [LocalData].
func (l layout) withoutBackup() map[string][]string {
	paths := map[string][]string{}
	for _, u := range l.units {
		if u.Options.Backup().Calendar == "" || u.Options.Replication().Copies > 1 {
			continue
		}
		name := family(u.Name)
		for _, d := range u.outerDirectories() {
			if d.state && !slices.Contains(paths[name], d.path) {
				paths[name] = append(paths[name], d.path)
			}
		}
	}
	return paths
}

func (f *forecast) warnOfMissingBackups() {
	before := f.before.withoutBackup()
	after := f.after.withoutBackup()
	for _, name := range slices.Sorted(maps.Keys(after)) {
		covers := "Backup= of " + name + " covers only its named volumes: @@ of StateDirectory="
		const rest = " not backed up; keep those files in a named volume"
		f.add(warning("directory", covers+" is", covers+" are", rest), without(after[name], before[name])...)
	}
}

// warnOfUnreported is for a unit that drops Data=fresh. That restarts nothing, so its machine keeps the
// old text, and reports no directory that a move could take along.
func (f *forecast) warnOfUnreported() {
	for _, name := range slices.Sorted(maps.Keys(f.after.units)) {
		if !f.before.units[name].Options.Fresh {
			continue
		}
		u := f.after.units[name]
		text := "a move takes @@ along only after the next restart of " + string(name)
		fix := "; unless this change restarts it, run: clusterctl restart " + string(name)
		f.add(warning("directory", text, "", fix), stateDirectoriesOf(u, u.possible)...)
	}
}

// HasStateDirectory reports whether a path is one of the unit's StateDirectory=. u may be nil.
func (u *Unit) HasStateDirectory(path string) bool {
	return u != nil && slices.Contains(stateDirectoriesOf(*u, u.possible), path)
}

// outerDirectories leaves out the directories that are inside the unit's StateDirectory=, and so share its fate.
func (u Unit) outerDirectories() []directory {
	return slices.DeleteFunc(slices.Clone(u.directories), func(inner directory) bool {
		isAround := func(outer directory) bool { return outer.state && strings.HasPrefix(inner.path, outer.path+"/") }
		return slices.ContainsFunc(u.directories, isAround)
	})
}
