package registry

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
)

// VersionsMax is how many versions of a unit are kept, the present one included.
const VersionsMax = 10

// DependencyWaitMax is how long a [StartOrder] holds a unit back.
const DependencyWaitMax = 5 * time.Minute

// DiesAtOnce is how long a program has to run before its start counts as a success. systemd
// calls it running before it has even begun.
const DiesAtOnce = 150 * time.Millisecond

// Versions are the versions of a unit that are kept, newest first: the first is the
// present one, if the unit has a text at all. The unit isn't changed, and shares no
// memory with the result.
func Versions(u *Unit) []*UnitVersion {
	versions := make([]*UnitVersion, len(u.GetHistory()))
	for i, v := range u.GetHistory() {
		versions[i] = proto.CloneOf(v)
	}
	if u.GetFile() == "" {
		return versions
	}
	if len(versions) == 0 { // a record that lacks its history must not crash its readers
		versions = append(versions, &UnitVersion{File: u.File, Number: 1})
	}
	present := versions[0]
	present.Secrets = maps.Clone(u.Secrets)
	if len(u.Images) > 0 {
		present.Images = maps.Clone(u.Images)
	}
	present.AllowUnknown = u.AllowUnknown
	present.VerifiedBy = u.VerifiedBy
	present.NeedsSystemd = u.NeedsSystemd
	return versions
}

// Present is a unit's present version; nil when the unit has no text.
func Present(u *Unit) *UnitVersion {
	if u.GetFile() == "" {
		return nil
	}
	return Versions(u)[0]
}

// Pinned are the digests that a unit's images are to have wherever it starts, by name.
// An image that isn't listed is whatever its registry has.
func Pinned(u *Unit) map[string]string { return u.GetImages() }

// NoteImages keeps with a unit's present version the digests that its images were found
// to have. They are pinned unless the unit asks for the newest at each start.
func NoteImages(u *Unit, found map[string]string, newest bool) {
	u.History = Versions(u)
	u.History[0].Images = found
	if !newest {
		u.Images = found
	}
}

// AddVersion gives the unit a new version: v's text with all that belongs to it, under
// the next number. The one before is kept with what was found out about it since. The
// caller sets the target, the generation, and who changed the unit last.
func AddVersion(u *Unit, v *UnitVersion) {
	kept := Versions(u)
	next := proto.CloneOf(v)
	next.Number, next.Failed, next.FirstUnixMs, next.Unsettled = 1, "", 0, false
	next.Settled = false
	next.Rejected = false
	if len(kept) > 0 {
		kept[0].Unsettled = Unsettled(u)
		next.Number = kept[0].Number + 1
	}
	kept = append([]*UnitVersion{next}, kept...)
	kept = spareUndone(kept)
	if len(kept) > VersionsMax {
		kept[VersionsMax-1].FirstUnixMs = firstUnixMs(kept)
	}
	u.History = kept[:min(len(kept), VersionsMax)]
	u.File, u.Number, u.Images, u.Secrets = next.File, next.Number, next.Images, next.Secrets
	u.AllowUnknown, u.VerifiedBy, u.NeedsSystemd = next.AllowUnknown, next.VerifiedBy, next.NeedsSystemd
}

// spareUndone makes room in a history whose oldest version was undone by an automatic rollback, if the
// text has not been changed since. The ingress keeps that version's guards, so new images and secrets must
// not push it out. The oldest of these repetitions of the present text goes in its place.
func spareUndone(kept []*UnitVersion) []*UnitVersion {
	isOtherText := func(v *UnitVersion) bool { return v.File != kept[0].File }
	if len(kept) <= VersionsMax || !isOtherText(kept[len(kept)-1]) {
		return kept
	}
	const repeatsMin = 3 // the present version, the one to go back to, and one to spare
	repeats := slices.IndexFunc(kept, isOtherText)
	wasChosen := func(v *UnitVersion) bool { return isOtherText(v) && v.Failed == "" && !v.Unsettled }
	if repeats < repeatsMin || kept[repeats].Failed == "" || slices.ContainsFunc(kept, wasChosen) {
		return kept
	}
	return slices.Delete(kept, repeats-1, repeats)
}

// FirstSubmitted returns since when a unit has had its name; zero if that is not known.
func FirstSubmitted(u *Unit) time.Time {
	if ms := firstUnixMs(Versions(u)); ms != 0 {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

func firstUnixMs(kept []*UnitVersion) int64 {
	if len(kept) == 0 {
		return 0
	}
	oldest := kept[len(kept)-1]
	return cmp.Or(oldest.GetFirstUnixMs(), oldest.GetSubmittedUnixMs())
}

// UnderWay says that a unit's present version has not settled yet.
func UnderWay(u *Unit) bool {
	return u.GetRollout().GetBefore() != nil && u.Rollout.Generation == u.Generation
}

// Unsettled says that a unit's present version has yet to prove good. A restart does not put that in doubt.
func Unsettled(u *Unit) bool { return UnderWay(u) && !SameText(u.Rollout.Before, u) }

// NewRollout returns the rollout of a unit's change from old to next; nil if the change reaches
// all machines at once, and is not watched. disturbs reports whether it restarts or moves the unit.
func NewRollout(old, next *Unit, disturbs func() bool) *Rollout {
	switch {
	case old.GetTarget() != Target_LAUNCHED || next.GetTarget() != Target_LAUNCHED || old.GetFile() == "" || IsFinished(next):
		return nil
	case UnderWay(old): // the versions since then have not settled yet
		return &Rollout{Generation: next.Generation, Before: old.Rollout.Before, SucceededBefore: old.Rollout.SucceededBefore}
	case !disturbs():
		return nil
	}
	return &Rollout{Generation: next.Generation, Before: Present(old), SucceededBefore: IsFinished(old) && old.Failure == ""}
}

// ReasonNoMachine begins the cause of a [RolloutFailure] that is Unplaceable.
const ReasonNoMachine = "it can't be placed: "

// Text is the failure as Rollout.Failed has it.
func (f *RolloutFailure) Text() string {
	if f.Hostname != "" {
		return f.Unit + " on " + f.Hostname + ": " + f.Cause
	}
	return f.Unit + ": " + f.Cause
}

// IsFinished says that a unit is a job that had its run for what was asked last.
func IsFinished(u *Unit) bool {
	return u.GetFinished() != 0 && u.GetFinished() == u.GetGeneration() && u.GetTarget() == Target_LAUNCHED
}

// version is what records of units, of their versions and of assignments have in common.
type version interface {
	GetFile() string
	GetImages() map[string]string
	GetSecrets() map[string]uint64
}

// SameVersion reports whether two records have the same text and everything that
// belongs to it.
func SameVersion(a, b version) bool { return a.GetFile() == b.GetFile() && SameExtras(a, b) }

// SameExtras compares only what belongs to the text: its secrets, and its images' digests.
func SameExtras(a, b version) bool {
	return maps.Equal(a.GetSecrets(), b.GetSecrets()) && maps.Equal(a.GetImages(), b.GetImages())
}

// SameText leaves out the images' digests, which are found one after the other as
// instances of one version first run.
func SameText(a, b version) bool {
	return a.GetFile() == b.GetFile() && maps.Equal(a.GetSecrets(), b.GetSecrets())
}

// epochsBegin is the time from which epochs count seconds.
var epochsBegin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// NextEpoch returns the epoch of a registry that is restored or recovered now. A backup
// may be older than another restore that machines have seen, so the epoch also depends on
// the time. A restore lasts until the next second, so that a later restore always has a
// later epoch.
func NextEpoch(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(now.Sub(epochsBegin)/time.Second, 0)))
}

// epochGenerations is how many generations a unit has in an epoch of the registry, at most.
const epochGenerations = 1_000_000

// NextGeneration returns the generation of a unit's next change, given the last known one and
// the cluster's record. After a restore, machines have carried out generations that the
// registry doesn't know, so new changes are numbered above those.
func NextGeneration(last uint64, cluster *Cluster) uint64 {
	return max(last, (max(cluster.GetEpoch(), 1)-1)*epochGenerations) + 1
}

// MergeTimers returns a new state with the latest of all that two states of a timer know.
// Either may be nil.
func MergeTimers(a, b *TimerState) *TimerState {
	start := a
	if b.GetSinceUnixUs() > a.GetSinceUnixUs() || b.GetSinceUnixUs() == a.GetSinceUnixUs() && b.GetGeneration() > a.GetGeneration() {
		start = b
	}
	schedule := cmp.Or(start.GetSchedule(), a.GetSchedule(), b.GetSchedule())
	var due int64
	for _, s := range []*TimerState{a, b} {
		if s.GetSchedule() == schedule {
			due = max(due, s.GetDueUnixUs())
		}
	}
	return &TimerState{
		Schedule:        schedule,
		DueUnixUs:       due,
		Generation:      start.GetGeneration(),
		SinceUnixUs:     start.GetSinceUnixUs(),
		CoveredUnixUs:   max(a.GetCoveredUnixUs(), b.GetCoveredUnixUs()),
		TriggeredUnixUs: max(a.GetTriggeredUnixUs(), b.GetTriggeredUnixUs()),
		StartedUnixUs:   max(a.GetStartedUnixUs(), b.GetStartedUnixUs()),
		EndedUnixUs:     max(a.GetEndedUnixUs(), b.GetEndedUnixUs()),
	}
}

// Unfinished reports whether the timer's last run is under way, or was interrupted.
func (s *TimerState) Unfinished() bool { return s.GetTriggeredUnixUs() > s.GetEndedUnixUs() }
