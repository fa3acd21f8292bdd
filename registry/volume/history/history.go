package history

import (
	"slices"
	"strings"
	"time"
)

// Kind says why a snapshot was taken.
type Kind string

// The kinds.
const (
	Hourly        Kind = "hourly"
	Daily         Kind = "daily"
	Manual        Kind = "manual"
	Release       Kind = "release"
	BeforeRestore Kind = "before-restore"
)

const (
	// ManualMax is how many manual snapshots a machine has of a dataset. They never expire, so a
	// further one is refused.
	ManualMax = 100
	// formerPrimaryKeeps is the age at which snapshots expire on a machine that no longer has a copy.
	formerPrimaryKeeps = 14 * 24 * time.Hour

	timeLayout = "20060102T150405.000Z"
)

// countMax is how many snapshots of the kind are kept; 0: it is no kind.
func (k Kind) countMax() int {
	switch k {
	case Hourly:
		return 24
	case Daily:
		return 14
	case Release, BeforeRestore:
		return 10
	case Manual:
		return ManualMax
	}
	return 0
}

// Snapshot is all that a snapshot's name says.
type Snapshot struct {
	Taken   time.Time `json:"taken"` // in whole milliseconds
	Kind    Kind      `json:"kind"`
	Release string    `json:"release,omitempty"` // the ID of the release that it precedes, or a [StopLabel]
}

// String is the snapshot's name. Names sort by time.
func (s Snapshot) String() string {
	name := s.Taken.UTC().Format(timeLayout) + "-" + string(s.Kind)
	if s.Release != "" {
		name += "-" + s.Release
	}
	return name
}

// Parse reads a name. Each name that it accepts is safe as a file name.
func Parse(name string) (Snapshot, bool) {
	when, kind, _ := strings.Cut(name, "-")
	taken, err := time.Parse(timeLayout, when)
	s := Snapshot{Taken: taken, Kind: Kind(kind)}
	if id, ok := strings.CutPrefix(kind, string(Release)+"-"); ok && !strings.ContainsFunc(id, isUnsafe) {
		s.Kind, s.Release = Release, id
	}
	return s, err == nil && s.Kind.countMax() > 0 && s.String() == name
}

// newest returns the last snapshot at or before a time, of one of the kinds or else of any.
func newest(all []Snapshot, at time.Time, kinds ...Kind) (Snapshot, bool) {
	for _, s := range slices.Backward(all) {
		if !s.Taken.After(at) && (len(kinds) == 0 || slices.Contains(kinds, s.Kind)) {
			return s, true
		}
	}
	return Snapshot{}, false
}

// At returns the newest of the sorted snapshots at or before a time. A time in whole seconds, as
// lists print it, includes that second.
func At(all []Snapshot, at time.Time) (Snapshot, bool) {
	if at.Nanosecond() == 0 {
		at = at.Add(time.Second - 1)
	}
	return newest(all, at)
}

// Due returns the kind of the periodic snapshot to take after the sorted ones; false: none.
// changed says whether the data differs from a snapshot. Hours and days are those of UTC.
func Due(all []Snapshot, now time.Time, changed func(Snapshot) bool) (Kind, bool) {
	due := func(period time.Duration, kinds ...Kind) bool {
		last, has := newest(all, now, kinds...)
		return !has || last.Taken.Before(now.Truncate(period)) && changed(last)
	}
	if due(24*time.Hour, Daily) {
		return Daily, true
	}
	return Hourly, due(time.Hour, Hourly, Daily)
}

// Expired returns the sorted snapshots that are to be deleted, the newest first. A machine with a
// copy only counts, so that data which seldom changes keeps its snapshots. Those from the future are not
// counted: after a clock was set back, they would displace each new one.
func Expired(all []Snapshot, now time.Time, hasCopy bool) (expired []Snapshot) {
	counts := map[series]int{}
	for i, s := range slices.Backward(all) {
		if s.Kind == Manual || s.Taken.After(now) {
			continue
		}
		own := seriesOf(s, all[:i])
		counts[own]++
		if counts[own] > s.Kind.countMax() || !hasCopy && now.Sub(s.Taken) > formerPrimaryKeeps {
			expired = append(expired, s)
		}
	}
	return expired
}
