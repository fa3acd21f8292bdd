package forecast

import (
	"fmt"
	"maps"
	"slices"
)

// Reduction is a protection or a limit that a change takes from a volume.
type Reduction struct {
	What string // such as "end the backups of pgdata"
	Key  string // that has to stay, without its =
	// OfLimit says that it concerns what the volume may take from others, and not its own safety.
	OfLimit bool
	// EndsBackups says that no backups at all are made any more.
	EndsBackups bool
}

// Reductions compares volumes and not units, so a key may move from one unit to another.
func Reductions(before, after []Unit) (all []Reduction) {
	old, next := layoutOf(before).volumes, layoutOf(after).volumes
	for _, name := range slices.Sorted(maps.Keys(old)) {
		all = append(all, reductionsOf(name, old[name], next[name])...)
	}
	return all
}

// PoolsVolumeOf says that a change moves a volume of some units into the pool, which restarts them.
func PoolsVolumeOf(units, before, after []Unit) bool {
	old := layoutOf(before).volumes
	next := layoutOf(after).volumes
	for name := range layoutOf(units).volumes {
		if old[name].copies == 0 && next[name].copies > 0 {
			return true
		}
	}
	return false
}

// reductionsOf lists every reduction of a volume, since some callers act on only a few of the keys.
func reductionsOf(name string, was, is volume) (all []Reduction) {
	add := func(key, format string) {
		all = append(all, Reduction{What: fmt.Sprintf(format, name), Key: key, OfLimit: key == "DataMax"})
	}
	isDropped := func(calendar string) bool { return !slices.Contains(is.calendars, calendar) }
	switch {
	case was.backup == "":
	case is.backup == "":
		add("Backup", "end the backups of %s")
		all[0].EndsBackups = true
	default:
		if is.backup != was.backup {
			add("BackupSecret", "send the backups of %s to another repository")
		}
		if slices.ContainsFunc(was.calendars, isDropped) {
			add("Backup", "drop times at which %s is backed up")
		}
		if keepsFewer(was, is) {
			add("BackupKeep", "delete backups of %s that are kept so far")
		}
	}
	if is.reserved() < was.reserved() {
		add("DataFree", "give up space that is reserved for %s")
	}
	hasOtherKey := was.backup != "" || was.limit > 0 || was.reserved() > 0
	isOnlyImplied := was.copies == 1 && hasOtherKey
	if is.copies < was.copies && !isOnlyImplied {
		add("Copies", "ask for fewer copies of %s")
	}
	keepsStandby := was.copies > 1 && is.copies > 1
	if keepsStandby && is.maxLoss > was.maxLoss {
		add("MaxLoss", "let a failover lose more writes to %s")
	}
	mayGrow := is.limit == 0 || is.limit > was.limit
	if was.limit > 0 && mayGrow {
		add("DataMax", "lift the size limit of %s")
	}
	return all
}

// keepsFewer says that BackupKeep= begins to delete backups which it has kept.
func keepsFewer(was, is volume) bool {
	if was.backup == "" || is.keep == nil {
		return false
	}
	hasLowerCount := is.keep.Daily < was.keep.GetDaily() || is.keep.Weekly < was.keep.GetWeekly() || is.keep.Monthly < was.keep.GetMonthly()
	return was.keep == nil || hasLowerCount
}
