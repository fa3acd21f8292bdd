package forecast

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/updateorder"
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

// follows says that a planned move takes a StateDirectory= along, as far as the files tell. It does not if
// the unit starts first, or shares the directory with a unit that need not move with it.
func (l layout) follows(s stray) bool {
	var users []group.Member
	for _, u := range l.units {
		if !slices.Contains(u.possible, unit.StateVolume(s.path)) {
			continue
		}
		if order, isSet := unit.OptionValue(&u.Options, updateorder.Key()); isSet && order == updateorder.StartFirst {
			return false
		}
		if !strings.Contains(s.path, "%") || len(users) == 0 {
			users = append(users, u.Member)
		}
	}
	return len(group.Partition(users)) == 1
}

// leftInFailover is the finding for a directory that follows its unit only in a planned move.
func (l layout) leftInFailover(s stray) finding {
	fix := "; to replicate it, set Copies=2; if an empty directory will do, Data=fresh"
	if hasStandby := l.strays[s]; hasStandby {
		fix = "; only named volumes are replicated with the others"
	}
	return warning("directory", "StateDirectory= does", "", " not follow "+s.unit+" in a failover: @@ would stay behind"+fix)
}

// isUncovered says that a directory is of StateDirectory=, and no volume, although its unit asks for copies
// or backups. That is so if the unit has named volumes: released units have relied on it.
func (u Unit) isUncovered(d directory) bool {
	asks := u.Options.Replication().Copies > 1 || u.Options.Backup().Calendar != ""
	return d.state && asks
}

// uncovered returns the paths of those directories, by unit or template.
func (l layout) uncovered() map[string][]string {
	paths := map[string][]string{}
	for _, u := range l.units {
		name := family(u.Name)
		for _, d := range u.outerDirectories() {
			if u.isUncovered(d) && !slices.Contains(paths[name], d.path) {
				paths[name] = append(paths[name], d.path)
			}
		}
	}
	return paths
}

func (f *forecast) warnOfUncovered() {
	before := f.before.uncovered()
	after := f.after.uncovered()
	for _, name := range slices.Sorted(maps.Keys(after)) {
		isKnown := func(path string) bool { return slices.Contains(before[name], path) }
		covers := "Copies= and Backup= of " + name + " cover only its named volumes: @@ of StateDirectory="
		const rest = " neither replicated nor backed up; keep those files in a named volume"
		f.add(warning("directory", covers+" is", covers+" are", rest), slices.DeleteFunc(after[name], isKnown)...)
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
