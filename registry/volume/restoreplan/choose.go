package restoreplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// series is a volume's backups, the oldest first.
type series struct {
	Volume
	backups []backupcalls.Backup
	latest  backupcalls.Backup // also if it is later than was asked for
}

// Choose returns the newest complete backup until at, or the latest if that is zero. list returns the
// backups in a volume's repository, the oldest first.
func Choose(a Application, at time.Time, list func(Volume) ([]backupcalls.Backup, error)) (chosen []volumecalls.Backup, notes []string, err error) {
	datasets := map[string][]series{}
	var absent []Volume
	for _, v := range a.Volumes {
		all, err := list(v)
		if err != nil {
			return nil, nil, err
		}
		switch own := slices.DeleteFunc(slices.Clone(all), func(b backupcalls.Backup) bool { return b.Volume != v.Of }); {
		case len(own) > 0:
			datasets[v.Source.Name] = append(datasets[v.Source.Name], series{v, own, own[len(own)-1]})
		case v.Required, v.Source.LastBackups[v.Of] != 0:
			return nil, nil, noBackup(v)
		default:
			absent = append(absent, v)
		}
	}
	if len(datasets) == 0 {
		return nil, nil, noBackup(a.Volumes[0])
	}
	var groups [][]series
	for _, name := range slices.Sorted(maps.Keys(datasets)) {
		inferInstants(datasets[name])
		groups = append(groups, datasets[name])
	}
	if err := cutAfter(groups, at); err != nil {
		return nil, nil, err
	}
	whole := newSetBackups(groups)
	decided, passedOver := whole.cutToComplete()
	notes = append(notes, passedOver...)
	for _, together := range groups {
		if !decided[together[0].Source.Name] {
			notes = append(notes, cutToCommonInstant(together)...)
		}
		for _, s := range together {
			b := s.last()
			notes = append(notes, s.emptyNotes()...)
			notes = append(notes, backupcalls.OmissionNotes(s.Of, b.ID, b.Tags)...)
			chosen = append(chosen, volumecalls.Backup{Volume: s.Name, Of: s.Of, ID: b.ID, Time: b.Instant, Bytes: b.Bytes, Tags: b.Tags, LatestTags: s.latest.Tags})
		}
	}
	for _, v := range absent {
		notes = append(notes, absenceNote(v, chosen))
	}
	if len(groups) > 1 {
		notes = append(notes, whole.mixNotes()...)
	}
	return chosen, notes, nil
}

// WasNeverBackedUp reports whether an application's repositories answer, and neither they nor the
// cluster know a backup of it. A volume that has always been empty gets none.
func WasNeverBackedUp(a Application, list func(Volume) ([]backupcalls.Backup, error)) bool {
	return !slices.ContainsFunc(a.Volumes, func(v Volume) bool {
		all, err := list(v)
		isOwn := func(b backupcalls.Backup) bool { return b.Volume == v.Of }
		return err != nil || v.Source.LastBackup() != 0 || slices.ContainsFunc(all, isOwn)
	})
}

func (s series) last() backupcalls.Backup { return s.backups[len(s.backups)-1] }

// emptyNotes warn of a backup that was made after all files were deleted.
func (s series) emptyNotes() []string {
	isEmpty := func(b backupcalls.Backup) bool { return slices.Contains(b.Tags, "size=0") }
	filled := slices.DeleteFunc(slices.Clone(s.backups), isEmpty)
	if !isEmpty(s.last()) || len(filled) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("this backup of %s has no files; the last one with files is of %s, and --at chooses it", s.Of, when(filled[len(filled)-1].Instant))}
}

func noBackup(v Volume) error {
	return api.NotFound("the repository has no backup of volume %s; check the secret %s", v.Of, v.Secret())
}

func when(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }

// inferInstants is for backups that don't name their instant. In those, the volumes of one
// snapshot were sent in the order of their names, so a name that is not later begins the next snapshot.
func inferInstants(together []series) {
	var untagged []*backupcalls.Backup
	for _, s := range together {
		for i, b := range s.backups {
			if !slices.ContainsFunc(b.Tags, func(tag string) bool { return strings.HasPrefix(tag, "instant=") }) {
				untagged = append(untagged, &s.backups[i])
			}
		}
	}
	slices.SortStableFunc(untagged, func(a, b *backupcalls.Backup) int { return a.Time.Compare(b.Time) })
	for i, b := range untagged {
		b.Instant = b.Time
		if i > 0 && untagged[i-1].Volume < b.Volume {
			b.Instant = untagged[i-1].Instant
		}
	}
}

// droppedMax is the longest run of a volume's backups that is passed over for a common instant. A
// volume whose backups have ended must not take the others back by months.
const droppedMax = 24 * time.Hour

// cutToCommonInstant drops the backups after the last instant that all volumes have, if there is one.
func cutToCommonInstant(together []series) (notes []string) {
	var names []string
	for _, s := range together {
		names = append(names, s.Of)
	}
	mismatch := "the volumes " + strings.Join(names, ", ") + " have no backups of one instant"
	for _, candidate := range slices.Backward(together[0].backups) {
		isThen := func(b backupcalls.Backup) bool { return b.Instant.Equal(candidate.Instant) }
		if slices.ContainsFunc(together, func(s series) bool { return !slices.ContainsFunc(s.backups, isThen) }) {
			continue
		}
		dropsTooMuch := func(s series) bool {
			later := s.backups[slices.IndexFunc(s.backups, isThen)+1:]
			return len(later) > 0 && s.last().Instant.Sub(later[0].Instant) > droppedMax
		}
		if slices.ContainsFunc(together, dropsTooMuch) {
			return []string{mismatch + " since " + when(candidate.Instant) + ", so their data may not match; --at chooses that instant"}
		}
		for i, s := range together {
			if !isThen(s.last()) {
				notes = append(notes, fmt.Sprintf("volume %s has a later backup, of %s, but not all volumes beside it have", s.Of, when(s.last().Instant)))
				together[i].backups = s.backups[:slices.IndexFunc(s.backups, isThen)+1]
			}
		}
		return notes
	}
	return []string{mismatch + ", so their data may not match"}
}
