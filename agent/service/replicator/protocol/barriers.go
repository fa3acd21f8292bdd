package protocol

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// BarrierTimeout is how long a barrier waits for a standby that is silent, whose rounds fail, or that is
// still getting its first copy.
const BarrierTimeout = 30 * time.Second

// barrier is a request in the order to make all writes until then durable. The zero value is none.
type barrier struct {
	number uint64
	began  time.Time
	first  registry.SnapshotID // this snapshot and all later snapshots have the writes
}

func (b barrier) hasReached(s Progress) bool { return s.Has.Compare(b.first) >= 0 }

// Barriers is a primary's record of the barriers of one term; see [registry.Dataset.NextBarrier].
// One barrier is pending at a time. All that are asked for meanwhile share the next.
type Barriers struct {
	term            *registry.Term
	pending, passed barrier
}

// Follow is due after each order. It says whether it has forgotten all barriers, because the
// machine no longer serves their term.
func (b *Barriers) Follow(order *registry.Dataset, serves bool) bool {
	if !serves || b.term.Compare(order.Term) != 0 {
		*b = Barriers{term: order.GetTerm()}
		return true
	}
	if order.BarrierPassed >= b.passed.number && len(order.Standbys) == 0 {
		b.passed = barrier{} // the snapshots are deleted, and later snapshots may have lower numbers
	}
	return false
}

// IsDue says that the primary is to flush its writes, and then call [Barriers.Begin].
func (b *Barriers) IsDue(order *registry.Dataset) bool {
	return !b.IsPending() && order.BarrierAsked > max(order.BarrierPassed, b.passed.number)
}

// Begin makes the order's barrier pending. isCurrent says that the newest snapshot has all writes.
func (b *Barriers) Begin(order *registry.Dataset, newest registry.SnapshotID, isCurrent bool, now time.Time) {
	first := newest
	if !isCurrent {
		term := order.Term
		first = registry.SnapshotID{Epoch: term.GetEpoch(), Count: term.GetCount(), Sequence: newest.Sequence + 1}
	}
	b.pending = barrier{number: order.BarrierAsked, began: now, first: first}
}

// IsPending says that a barrier waits for a standby.
func (b *Barriers) IsPending() bool { return b.pending.number != 0 }

// Pass ends the pending barrier, unless a standby holds it up. A standby that takes increments is
// awaited however far behind it is, because a large migration is just when it lags.
func (b *Barriers) Pass(order *registry.Dataset, standbys map[string]Progress, now time.Time) {
	isPatient := now.Sub(b.pending.began) < BarrierTimeout
	holdsUp := func(id string) bool {
		s := standbys[id]
		takesIncrements := !s.Fails && !s.IsFailing() && s.Has != registry.SnapshotID{}
		promotable := !slices.Contains(order.MissedBarrier, id)
		isAwaited := takesIncrements || promotable && isPatient
		return isAwaited && !b.pending.hasReached(s)
	}
	if b.IsPending() && !slices.ContainsFunc(order.Standbys, holdsUp) {
		b.passed = b.pending
		b.pending = barrier{}
	}
}

// Passed returns the number of the last barrier that has passed; 0: none has.
func (b *Barriers) Passed() uint64 { return b.passed.number }

// HasMissed says that a standby lacks the writes of a barrier that has passed.
func (b *Barriers) HasMissed(s Progress) bool { return !b.passed.hasReached(s) }
