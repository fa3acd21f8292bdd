package history

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// stopMark separates the release from the unit in a [StopLabel].
const stopMark = ".stop-"

// StopLabel is the Release of the snapshot that follows a unit's clean stop in a release. Such a
// snapshot has no kind of its own, so it is copied, restored and deleted like any other.
// The unit's name is hashed, since it may be too long for a file name.
func StopLabel(release, unit string) string {
	sum := sha256.Sum256([]byte(unit))
	return fmt.Sprintf("%s%s%x", release, stopMark, sum[:4])
}

// StopOf returns the ID of the release in which the snapshot followed a unit's stop; empty: it followed none.
func (s Snapshot) StopOf() string {
	release, _, found := strings.Cut(s.Release, stopMark)
	if !found {
		return ""
	}
	return release
}

// series is snapshots that displace each other. A release may stop many units, whose snapshots must
// displace neither the one before a release nor the one after its first stop: a rollback uses these.
type series struct {
	kind      Kind
	stop      bool
	laterStop bool
}

func seriesOf(s Snapshot, earlier []Snapshot) series {
	release := s.StopOf()
	if release == "" {
		return series{kind: s.Kind}
	}
	later := slices.ContainsFunc(earlier, func(other Snapshot) bool { return other.StopOf() == release })
	return series{kind: s.Kind, stop: true, laterStop: later}
}
