package purge

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/sets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

const (
	// firstReleaseWait is the least lifetime before a set's first release: apply may be building its images.
	firstReleaseWait = time.Hour
	// An end is announced a quarter of the lifetime ahead, but at most noticeMax.
	noticeMax = 24 * time.Hour
	// graceMax bounds the wait after an end that has passed unseen. A wrong clock is corrected sooner.
	graceMax = 10 * time.Minute
)

// EpochOf returns the cluster's epoch, which each restore raises.
func EpochOf(view registry.View) uint64 {
	return registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch()
}

// Term is the present stretch of a lifetime, from its last renewal.
type Term struct {
	FromUnixMs int64
	Length     time.Duration
}

// TermOf returns the term of a set's lifetime. Releases renew it, whichever client has asked for them.
func TermOf(view registry.View, set string, l *registry.Lifetime) Term {
	t := Term{l.RenewedUnixMs, time.Duration(l.LengthMs) * time.Millisecond}
	record := registry.Lookup[registry.Set](view, registry.SetKey(set))
	for _, r := range sets.All(record) {
		t.FromUnixMs = max(t.FromUnixMs, r.SubmittedUnixMs, r.EndedUnixMs)
	}
	if record == nil && l.SetCreated == 0 {
		t.Length = max(t.Length, firstReleaseWait)
	}
	return t
}

// End is when the term is over by the calendar.
func (t Term) End() time.Time { return time.UnixMilli(t.FromUnixMs).Add(t.Length) }

// Notice is how long before its end a term is announced.
func (t Term) Notice() time.Duration { return min(t.Length/4, noticeMax) }

// Countdown measures a term by two clocks, and ends when both agree: the calendar, and the time
// that has passed in this process. So a calendar that jumps forward shortens no lifetime.
type Countdown struct {
	Term
	uptime time.Duration // of the process, at the end
}

// Count begins the countdown of a term that the process sees for the first time.
func Count(t Term, now time.Time, uptime time.Duration) Countdown {
	grace := min(t.Notice(), graceMax)
	return Countdown{t, uptime + min(max(t.End().Sub(now), grace), t.Length)}
}

// Left is the time until the end; not above 0 afterwards.
func (c Countdown) Left(now time.Time, uptime time.Duration) time.Duration {
	return max(c.End().Sub(now), c.uptime-uptime)
}

// WhyVoid says why a lifetime must never end its set; empty if it may.
func WhyVoid(p *status.Snapshot, set string, l *registry.Lifetime) string {
	rec, exists := p.View.Get(registry.SetKey(set))
	isBound := l.SetCreated != 0 && l.Epoch == EpochOf(p.View) // a restore gives records other revisions
	if exists && isBound && rec.Created != registry.Revision(l.SetCreated) {
		return "it was destroyed, and has been applied again without one"
	}
	for name, u := range p.StoredUnits() {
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
// a lifetime may be production.
func CheckNew(p *status.Snapshot, set string, byDeployer bool) error {
	if _, exists := p.View.Get(registry.SetKey(set)); exists || len(p.OfSet(set)) > 0 {
		return api.Refused("set %s: it exists without a lifetime, and only a new set can get one; leave --lifetime out, "+
			"choose another name, or first remove the set: clusterctl destroy --set %[1]s --purge", set)
	}
	stored := Stored(p)
	for _, volume := range slices.Sorted(maps.Keys(stored)) {
		place := stored[volume]
		isLeft := volumeBearsName(volume, set) && len(place.users) > 0 && !place.hasStoredUser(p)
		if isLeft && (!byDeployer || status.VolumeOwner(p.View, volume) == set) {
			return api.Refused("set %s: %s has the data of an earlier set, which a lifetime would delete; "+
				"leave --lifetime out, or choose another name%s", set, volume, removal(volume))
		}
	}
	return nil
}

// Describe adds its lifetime and its purge to a set.
func Describe(view registry.View, s *api.Set, mask func(string) string) {
	if l := registry.Lookup[registry.Lifetime](view, registry.LifetimeKey(s.Name)); l != nil {
		s.Lifetime = &api.SetLifetime{
			Length: time.Duration(l.LengthMs) * time.Millisecond, Who: l.Who,
			Suspended: l.Epoch != EpochOf(view), Obstacle: mask(l.Obstacle),
		}
		if !s.Lifetime.Suspended {
			s.Lifetime.Ends = TermOf(view, s.Name, l).End()
		}
	}
	if record := registry.Lookup[registry.Purge](view, registry.PurgeKey(s.Name)); record != nil {
		s.Purge = &api.SetPurge{
			Who: record.Who, Begun: time.UnixMilli(record.BegunUnixMs),
			Obstacle: mask(record.Obstacle), AbsentMachine: registry.MachineID(record.AbsentMachine),
		}
	}
}
