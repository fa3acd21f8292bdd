package purge

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

const (
	// firstReleaseWait is the least lifetime before a set's first release: apply may be building its images.
	firstReleaseWait = time.Hour
	// An end is announced a quarter of the lifetime ahead, but at most noticeMax.
	noticeMax = 24 * time.Hour
)

// EpochOf returns the cluster's epoch, which each restore raises.
func EpochOf(view registry.View) uint64 {
	return registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch()
}

// Term is the present stretch of a lifetime, from its last renewal.
type Term struct {
	From      time.Time
	Length    time.Duration
	Announced time.Time // possibly of an earlier term
}

// TermOf returns the term of a set's lifetime. Releases renew it, whichever client has asked for them.
func TermOf(view registry.View, set string, l *registry.Lifetime) Term {
	from := l.RenewedUnixMs
	record := registry.Lookup[registry.Set](view, registry.SetKey(set))
	for _, r := range apps.All(record) {
		from = max(from, r.SubmittedUnixMs, r.EndedUnixMs)
	}
	t := Term{time.UnixMilli(from), time.Duration(l.LengthMs) * time.Millisecond, time.UnixMilli(l.AnnouncedUnixMs)}
	if record == nil && l.SetCreated == 0 {
		t.Length = max(t.Length, firstReleaseWait)
	}
	return t
}

func (t Term) notice() time.Duration { return min(t.Length/4, noticeMax) }

func (t Term) noticeBegins() time.Time { return t.From.Add(t.Length - t.notice()) }

// isAnnounced does not count an announcement from the future: the clock was wrong then.
func (t Term) isAnnounced(now time.Time) bool {
	return !t.Announced.Before(t.noticeBegins()) && !t.Announced.After(now)
}

// End is the earliest time of the purge. A whole notice always follows the announcement. So a clock that
// jumps, or a cluster that was off, leaves as much time to react as an ordinary end does.
func (t Term) End(now time.Time) time.Time {
	switch {
	case t.isAnnounced(now):
		return t.Announced.Add(t.notice())
	case now.After(t.noticeBegins()):
		return now.Add(t.notice())
	}
	return t.From.Add(t.Length)
}

// Step is what the leader does about a lifetime.
type Step int

// The steps, in their order.
const (
	Announce Step = iota
	Expire
)

// Next returns a term's next step, and the time until then; not above 0 if it is due.
func (t Term) Next(now time.Time) (Step, time.Duration) {
	if t.isAnnounced(now) {
		return Expire, t.End(now).Sub(now)
	}
	return Announce, t.noticeBegins().Sub(now)
}

// WhyVoid says why a lifetime must never end its set; empty if it may.
func WhyVoid(p *status.Snapshot, set string, l *registry.Lifetime) string {
	rec, exists := p.View.Get(registry.SetKey(set))
	isBound := l.SetCreated != 0 && l.Epoch == EpochOf(p.View) // a restore gives records other revisions
	if exists && isBound && rec.Created != registry.Revision(l.SetCreated) {
		return "it was destroyed, and has been applied again without one"
	}
	for name, u := range p.UnitRecords.Stored() {
		if u.Set != set || u.OneOff {
			continue
		}
		if f, err := unit.Parse(string(name), p.View.File(unit.Hash(u.File))); err != nil || f.AppliedAs() != set {
			return string(name) + " was not applied with --as"
		}
	}
	return ""
}

// CheckNew refuses a lifetime for a set that has none, unless the set is new. Whatever was made without
// a lifetime may be production. external are the volumes that the set's files call so.
func CheckNew(p *status.Snapshot, set string, external []string, byDeployer bool) error {
	if _, exists := p.View.Get(registry.SetKey(set)); exists || len(p.Apps.Units(set)) > 0 {
		return api.Refused("application %s: it exists without a lifetime, and only a new application can get one; "+
			"leave --lifetime out, or choose another name", set)
	}
	stored := Stored(p)
	for _, volume := range slices.Sorted(maps.Keys(stored)) {
		if slices.Contains(external, volume) {
			continue
		}
		place := stored[volume]
		isLeft := volumeBearsName(volume, set) && len(place.users) > 0 && !place.hasStoredUser(p)
		if isLeft && (!byDeployer || status.VolumeOwner(p.View, volume) == set) {
			return api.Refused("application %s: %s has the data of an earlier application, which a lifetime would delete; "+
				"leave --lifetime out, or choose another name%s", set, volume, removal(volume))
		}
	}
	return nil
}

// Describe adds its lifetime and its purge to a set.
func Describe(p *status.Snapshot, s *api.Set, mask func(string) string) {
	view := p.View
	if l := registry.Lookup[registry.Lifetime](view, registry.LifetimeKey(s.Name)); l != nil {
		s.Lifetime = &api.SetLifetime{
			Length: time.Duration(l.LengthMs) * time.Millisecond, Who: l.Who,
			Suspended: l.Epoch != EpochOf(view), Obstacle: mask(l.Obstacle),
		}
		if !s.Lifetime.Suspended {
			s.Lifetime.Ends = TermOf(view, s.Name, l).End(p.Now)
		}
	}
	if record := registry.Lookup[registry.Purge](view, registry.PurgeKey(s.Name)); record != nil {
		s.Purge = &api.SetPurge{
			Who: record.Who, Begun: time.UnixMilli(record.BegunUnixMs),
			Obstacle: mask(record.Obstacle), AbsentMachine: registry.MachineID(record.AbsentMachine),
			BackupFailed: record.BackupFailedUnixMs != 0,
		}
	}
}
