package protocol

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const (
	// promiseBinds is how long after a heartbeat its sender's units may still run.
	promiseBinds = registry.PromiseLasts + registry.FreezeMargin
	// HearsFor is how long after its last heartbeat a primary counts as heard. The standby of a dead
	// machine says so before that machine's lease has ended.
	HearsFor = 3500 * time.Millisecond
)

// Heartbeat is a primary's request for a promise.
type Heartbeat struct {
	Sender
	Idle bool // the primary's units don't run
}

// Promise is a standby's record of its promises not to be promoted. It is not stored on disk.
type Promise struct {
	Stored  *registry.Term // the latest term on the disk; nil: the disk was not read yet
	lastAt  time.Time      // of the last promise; zero: none was made
	unitsAt time.Time      // when the primary last said that its units run
}

// Renew says whether a machine answers a heartbeat with a promise, and notes that promise. The
// order can be older than the stored term, as after a restore of the registry.
func (p *Promise) Renew(order *registry.Dataset, machine string, beat Heartbeat, now time.Time) bool {
	isClosed := p.Stored == nil || order.GetTerm().Compare(p.Stored) < 0
	if !beat.IsPrimaryIn(order) || isClosed || !slices.Contains(order.PrimaryGrant().GetGrantors(), machine) {
		return false
	}
	p.lastAt = now
	if !beat.Idle {
		p.unitsAt = now
	}
	return true
}

// Inherit assumes that the previous process made a promise just before this process started. It is
// due before each use of [Promise.Age] and [Promise.BindsFor].
func (p *Promise) Inherit(order *registry.Dataset, c Replica, started time.Time) {
	// A grantor can be a former primary that still has its writable copy.
	isGrantor := slices.Contains(order.GetGrant().GetGrantors(), c.Machine)
	mayHavePromised := isGrantor || order.GetGrant() != nil && !c.Writable
	if p.lastAt.IsZero() && mayHavePromised {
		p.lastAt = started
	}
}

// Age returns the time since the last promise; false: none was made.
func (p Promise) Age(now time.Time) (time.Duration, bool) {
	return now.Sub(p.lastAt), !p.lastAt.IsZero()
}

// BindsFor returns how much longer a primary's units may run on the last promise; 0: they can't.
func (p Promise) BindsFor(now time.Time) time.Duration {
	age, wasMade := p.Age(now)
	if !wasMade {
		return 0
	}
	return max(promiseBinds-age, 0)
}

// HearsUnits says that a recent heartbeat has reported running units.
func (p Promise) HearsUnits(now time.Time) bool { return now.Sub(p.unitsAt) < HearsFor }

// GrantorsToAsk returns the machines to which the primary of an order sends heartbeats.
func GrantorsToAsk(order *registry.Dataset) []string {
	if order.InElection() {
		return nil
	}
	// While the primary is out of touch, the leader can drop a standby and leave it among the grantors.
	return among(order.PrimaryGrant().GetGrantors(), order.Standbys)
}

// Lease is a primary's record of promises: the end of each grantor's last promise, as a time since
// the primary's boot.
type Lease map[string]time.Duration

// Note counts a promise from the time at which its heartbeat was sent. The grantor counts from the
// arrival, so a slow network shortens the lease, and never the grantor's wait.
func (l Lease) Note(grantor string, sent time.Duration) { l[grantor] = sent + registry.PromiseLasts }

// Deadline returns the end of the earliest promise, so that any one grantor can end the lease. It
// returns false if the order has no grantors. Grantors that are not asked count, too: the next
// leader may rely on the short deadline before the primary hears from that leader.
func (l Lease) Deadline(order *registry.Dataset) (time.Duration, bool) {
	var ends []time.Duration
	for _, id := range order.PrimaryGrant().GetGrantors() {
		ends = append(ends, l[id])
	}
	if len(ends) == 0 {
		return 0, false
	}
	return slices.Min(ends), true
}
