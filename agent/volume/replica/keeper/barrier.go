package keeper

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// barrierPatience is how long a barrier waits for a standby whose rounds fail, or that is still
// getting its first copy.
const barrierPatience = 30 * time.Second

// barrier is a request to make all writes until then durable. The zero value is none.
type barrier struct {
	number uint64
	began  time.Time
	first  registry.SnapshotID // this snapshot and all later ones have the writes
}

// barriers are those of the holder's present term. Only run changes them, with the dataset's lock.
type barriers struct {
	term            *registry.Term
	pending, passed barrier
	failed          error // why the next one has not begun
}

// tendBarrier serves the order's barriers. All that are asked for during one share the next.
func (d *dataset) tendBarrier() {
	if !d.advanceBarrier() {
		return
	}
	err := d.host.SyncFS(d.dir) // btrfs counts a buffered write as a change only now
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.barriers.failed = fmt.Errorf("make its writes durable: %w", err)
		return
	}
	first, term := d.newest(), d.order.Term
	if d.needsSnapshot() {
		first = registry.SnapshotID{Epoch: term.GetEpoch(), Count: term.GetCount(), Sequence: first.Sequence + 1}
	}
	d.barriers.pending, d.barriers.failed = barrier{d.order.BarrierAsked, time.Now(), first}, nil
	d.wakeSenders()
	d.passBarrier()
}

// advanceBarrier says whether the next barrier is to begin.
func (d *dataset) advanceBarrier() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := &d.barriers
	if !d.serves || b.term.Compare(d.order.Term) != 0 {
		*b = barriers{term: d.order.GetTerm()}
	}
	if d.order.GetBarrierPassed() >= b.passed.number && len(d.order.GetStandbys()) == 0 {
		b.passed = barrier{} // the snapshots are deleted, and later ones may have lower numbers
	}
	d.passBarrier()
	return d.serves && !b.waiting() && d.order.BarrierAsked > max(d.order.BarrierPassed, b.passed.number)
}

func (b *barriers) waiting() bool { return b.pending.number != 0 }

// passBarrier ends the pending barrier, unless a standby holds it up. The lock is held.
func (d *dataset) passBarrier() {
	b := &d.barriers
	if b.waiting() && !slices.ContainsFunc(d.order.Standbys, d.holdsUpBarrier) {
		b.passed, b.pending = b.pending, barrier{}
	}
}

// holdsUpBarrier says whether a standby is waited for. One that takes increments is, however far
// behind: a large migration is just when it lags.
func (d *dataset) holdsUpBarrier(id string) bool {
	b, s := d.barriers.pending, d.standbys[id]
	if b.reached(s) {
		return false
	}
	takesIncrements := s != nil && s.problem == nil && s.has != (registry.SnapshotID{})
	promotable := !slices.Contains(d.order.MissedBarrier, id)
	return takesIncrements || promotable && time.Since(b.began) < barrierPatience
}

func (b barrier) reached(s *standby) bool { return s != nil && s.has.Compare(b.first) >= 0 }

// reportBarrier also takes the standbys that were left out off the list of those in sync, so that the
// registry learns both with one write. The lock is held.
func (d *dataset) reportBarrier(r *registry.DatasetCopy) {
	b := &d.barriers
	r.TakesBarriers, r.BarrierPassed = true, b.passed.number
	r.InSync = slices.DeleteFunc(r.InSync, func(id string) bool { return !b.passed.reached(d.standbys[id]) })
	if b.failed != nil && r.Problem == "" {
		r.Problem = b.failed.Error()
	}
}
