package replicator

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// storeAgeEvery is how often a standby stores that its copy of an idle dataset is still current.
const storeAgeEvery = 5 * time.Minute

// ageState is what a dataset remembers to bound the loss of a failover. The dataset's lock guards it.
type ageState struct {
	waitsSince  time.Time // on a standby: when this process began to stand by
	wentOverdue bool      // this process has set the state's Overdue

	awakeAt                time.Time // when the dataset's lock was last known to be free, and the process to run
	stalledFrom, stalledTo time.Time // the last long time without that

	floor   registry.SnapshotID // on the primary: the report's InSyncFrom
	floorAt time.Time           // when that was last known to be current
	until   time.Time           // the report's InSyncUntil
}

// elapsed is the longer of both clocks' answers: the monotonic one stands still in a paused machine.
func elapsed(since time.Time) time.Duration {
	return max(time.Since(since), time.Since(since.Round(0)))
}

func (a *ageState) noteAwake() {
	if !a.awakeAt.IsZero() && elapsed(a.awakeAt) > roundEvery+answerMax {
		a.stalledFrom, a.stalledTo = a.awakeAt, time.Now()
	}
	a.awakeAt = time.Now()
}

// sentAfter dates the primary's present request. Just after a stall, as for a disk that hung, it may
// have waited here all that time.
func (a *ageState) sentAfter() time.Time {
	if a.noteAwake(); time.Since(a.stalledTo) < roundEvery/2 {
		return a.stalledFrom
	}
	return time.Now()
}

func (o order) maxLoss() time.Duration { return time.Duration(o.GetMaxLossMs()) * time.Millisecond }

// inSyncLag is the lag at which a standby is no longer in sync.
func (o order) inSyncLag() time.Duration { return max(o.maxLoss()-fenceMargin, o.maxLoss()/2) }

// tendAge stores what a standby must know of its copy's age after a restart. Only run calls it.
func (d *dataset) tendAge() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.age.noteAwake()
	standsBy := slices.Contains(d.order.GetStandbys(), d.replicator.machine) && !d.order.InElection()
	if !standsBy || d.hasLive || len(d.snapshots) == 0 {
		return
	}
	if d.age.waitsSince.IsZero() {
		d.age.waitsSince = time.Now()
	}
	overdue := elapsed(d.takenAt) > d.order.maxLoss()
	if d.takenAt.IsZero() {
		overdue = d.state.Overdue || elapsed(d.age.waitsSince) > d.order.maxLoss()
	}
	if overdue == d.state.Overdue && d.takenAt.Sub(time.UnixMilli(d.state.CurrentUnixMs)) < storeAgeEvery {
		return
	}
	next := proto.CloneOf(d.state)
	next.Overdue, d.age.wentOverdue = overdue, overdue
	if !d.takenAt.IsZero() {
		next.CurrentUnixMs = d.takenAt.UnixMilli()
	}
	if err := d.save(next); err != nil {
		d.replicator.log.Warn("age of the copy not stored", "dataset", d.name, "error", err)
	}
}

// noteAge puts the age of the newest snapshot into the state with which a term begins. It is
// stored, so that a restart during an election does not change it.
func (d *dataset) noteAge(o order, next *registry.DatasetReplica) {
	next.BehindMs, next.Restarted, next.UnheardMs = 0, false, 0
	silentMs := o.SilentMs
	if unheard, has := d.lastPromise(o).Age(time.Now()); has && o.InElection() {
		next.UnheardMs = unheard.Milliseconds() + 1
		silentMs = min(silentMs, next.UnheardMs)
	}
	switch {
	case !o.Started && next.CurrentUnixMs == 0: // nothing was written yet
		next.CurrentUnixMs = time.Now().UnixMilli()
	case !o.InElection():
	case !d.takenAt.IsZero():
		next.BehindMs = elapsed(d.takenAt).Milliseconds() + 1
	case next.CurrentUnixMs != 0:
		next.BehindMs, next.Restarted = max(time.Now().UnixMilli()-next.CurrentUnixMs+1, 0), true
		if d.age.wentOverdue { // no news was due from a primary without a lease
			next.Overdue = elapsed(d.age.waitsSince).Milliseconds()-silentMs > o.MaxLossMs
		}
	}
}

// reportAge takes out of a report what changes with each snapshot. The primary adds a snapshot by
// which the leader can tell that a standby was set back, and renews it only when it gets too old.
func (d *dataset) reportAge(r *registry.DatasetReplica) {
	if !d.order.InElection() {
		r.CurrentUnixMs, r.Overdue = 0, false
	}
	if len(r.InSync) == 0 {
		return
	}
	slowest := d.sender.standbys[slices.MinFunc(r.InSync, func(a, b string) int { return d.sender.standbys[a].has.Compare(d.sender.standbys[b].has) })]
	newTerm := slowest.has.Term().Compare(d.age.floor.Term()) != 0
	if newTerm || slowest.has == d.age.floor || time.Since(d.age.floorAt) >= d.order.inSyncLag() {
		d.age.floor, d.age.floorAt = slowest.has, slowest.currentAt
	}
	r.InSyncFrom = d.age.floor.String()
}

// inSyncUntil is put off only when it draws near, since each change wakes clusterd. The lock is held.
func (d *dataset) inSyncUntil(inSync []string) time.Time {
	if len(inSync) == 0 {
		return time.Time{}
	}
	var lag time.Duration
	for _, id := range inSync {
		lag = max(lag, time.Since(d.sender.standbys[id].currentAt))
	}
	until := time.Now().Add(d.order.maxLoss() - lag).Truncate(time.Second)
	if until.Before(d.age.until) || time.Until(d.age.until) < d.order.maxLoss()/2 {
		d.age.until = until
	}
	return d.age.until
}
