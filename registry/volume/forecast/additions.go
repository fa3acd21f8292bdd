package forecast

import (
	"maps"
	"slices"
)

// Addition is a volume that gets copies or backups by joining a group which has them already.
type Addition struct {
	Volume string
	Beside string // a volume that had them before
	Copies int    // 0: it gets no further copy
	Backup string // the secret of the repository; empty: it gets no new backups
}

// Additions returns the volumes that a change adds to groups with copies or backups.
func Additions(before, after []Unit) (all []Addition) {
	old := layoutOf(before).volumes
	next := layoutOf(after).volumes
	for _, name := range slices.Sorted(maps.Keys(next)) {
		was := old[name]
		is := next[name]
		added := Addition{Volume: name}
		for _, other := range is.together {
			if is.copies > max(was.copies, 1) && old[other].copies >= is.copies {
				added.Beside = other
				added.Copies = is.copies
			}
			if is.backup != "" && is.backup != was.backup && is.backup == old[other].backup {
				added.Beside = other
				added.Backup = is.backup
			}
		}
		if added.Beside != "" {
			all = append(all, added)
		}
	}
	return all
}
