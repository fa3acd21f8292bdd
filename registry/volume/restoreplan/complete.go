package restoreplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

// setBackups are the backups of an application's volumes, in all its datasets.
type setBackups struct {
	setbackup.Catalog
	names    []string // sorted
	byVolume map[string]*series
}

func newSetBackups(groups [][]series) setBackups {
	all := setBackups{Catalog: setbackup.Catalog{}, byVolume: map[string]*series{}}
	for _, together := range groups {
		for i, s := range together {
			all.Add(s.Of, s.backups)
			all.byVolume[s.Of] = &together[i]
		}
	}
	all.names = slices.Sorted(maps.Keys(all.byVolume))
	return all
}

// newestComplete returns the index of a volume's newest complete backup that spans datasets. It is -1
// if there is none, or if the volume's dataset has since been backed up on a schedule of its own.
func (all setBackups) newestComplete(s *series) int {
	isElsewhere := func(volume string) bool { return all.byVolume[volume].Source.Name != s.Source.Name }
	for i, b := range slices.Backward(s.backups) {
		switch members := all.Members(b); {
		case len(members) > 0 && !slices.ContainsFunc(members, isElsewhere):
			return -1
		case all.IsComplete(b):
			return i
		}
	}
	return -1
}

// isBest says that a complete backup is the newest such one of all its members, and that they have not
// all gone on without it. Their later backups then have no marks, as while the registry is down.
func (all setBackups) isBest(b backupcalls.Backup, newest map[string]int) bool {
	allHaveLater := true
	hasUnmarked := false
	for _, volume := range all.Members(b) {
		s := all.byVolume[volume]
		if newest[volume] < 0 || !s.backups[newest[volume]].Instant.Equal(b.Instant) {
			return false
		}
		allHaveLater = allHaveLater && newest[volume] < len(s.backups)-1
		hasUnmarked = hasUnmarked || setbackup.VolumesIn(s.last().Tags) == nil
	}
	return !allHaveLater || !hasUnmarked
}

// cutToComplete drops the backups after the newest complete ones, and returns the datasets that have one.
func (all setBackups) cutToComplete() (decided map[string]bool, notes []string) {
	newest := map[string]int{}
	for name, s := range all.byVolume {
		newest[name] = all.newestComplete(s)
	}
	chosen := slices.DeleteFunc(slices.Clone(all.names), func(name string) bool {
		return newest[name] < 0 || !all.isBest(all.byVolume[name].backups[newest[name]], newest)
	})
	decided = map[string]bool{}
	for _, name := range chosen {
		s := all.byVolume[name]
		if newest[name] < len(s.backups)-1 {
			notes = append(notes, fmt.Sprintf("volume %s has a later backup, of %s, but not all volumes of its application have; "+
				"a restore of its unit alone takes that one", name, when(s.last().Instant)))
		}
		s.backups = s.backups[:newest[name]+1]
		decided[s.Source.Name] = true
	}
	return decided, notes
}

// mixNotes warn that the chosen backups, the last of each series, are not one backup.
func (all setBackups) mixNotes() []string {
	var instants []time.Time
	for _, s := range all.byVolume {
		instants = append(instants, s.last().Instant)
	}
	apart := slices.MaxFunc(instants, time.Time.Compare).Sub(slices.MinFunc(instants, time.Time.Compare))
	if apart == 0 {
		return nil
	}
	note := fmt.Sprintf("the volumes %s come from different backups, up to %v apart, so their data may not match",
		strings.Join(all.names, ", "), max(time.Second, apart.Round(time.Second)))
	for _, b := range slices.Backward(all.byVolume[all.names[0]].backups) {
		if all.IsComplete(b) && len(all.Members(b)) == len(all.names) {
			return []string{note + "; " + atFlag(b.Instant) + " chooses the last backup of them all"}
		}
	}
	return []string{note}
}

// absenceNote explains a volume without any backup. If a mark names it, it may well have had data.
func absenceNote(v Volume, chosen []volumecalls.Backup) string {
	namesIt := func(b volumecalls.Backup) bool { return slices.Contains(setbackup.VolumesIn(b.Tags), v.Of) }
	why := v.Of + " has no backup, as when it has always been empty"
	if slices.ContainsFunc(chosen, namesIt) {
		why = "the backups of its application lack " + v.Of + ", so its data may not match the others'"
	}
	return "volume " + v.Name + " is left out: " + why
}
