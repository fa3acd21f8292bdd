package replicator

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
)

// barriers are those of the primary's present term. Only run changes them, with the dataset's lock.
type barriers struct {
	protocol.Barriers
	failed error // why the next one has not begun
}

// tendBarrier serves the order's barriers. All that are asked for during one share the next.
func (cf *confirmer) tendBarrier() {
	if !cf.advanceBarrier() {
		return
	}
	err := cf.host.SyncFS(cf.dir) // btrfs counts a buffered write as a change only now
	cf.mu.Lock()
	defer cf.mu.Unlock()
	if err != nil {
		cf.barriers.failed = fmt.Errorf("make its writes durable: %w", err)
		return
	}
	isCurrent := !cf.sender.needsSnapshot()
	cf.barriers.Begin(cf.dataset.order.Dataset, cf.dataset.newest(), isCurrent, time.Now())
	cf.barriers.failed = nil
	cf.sender.wakeSenders()
	cf.passBarrier()
}

// advanceBarrier says whether the next barrier is to begin.
func (cf *confirmer) advanceBarrier() bool {
	cf.mu.Lock()
	defer cf.mu.Unlock()
	isReset := cf.barriers.Follow(cf.dataset.order.Dataset, cf.dataset.serves)
	if isReset {
		cf.barriers.failed = nil
	}
	cf.passBarrier()
	return cf.dataset.serves && cf.barriers.IsDue(cf.dataset.order.Dataset)
}

// passBarrier ends the pending barrier, unless a standby holds it up. The lock is held.
func (cf *confirmer) passBarrier() {
	if cf.barriers.IsPending() {
		cf.barriers.Pass(cf.dataset.order.Dataset, cf.sender.allProgress(), time.Now())
	}
}

// reportBarrier also takes the standbys that were left out off the list of those in sync, so that the
// registry learns both with one write. The lock is held.
func (cf *confirmer) reportBarrier(r *registry.DatasetReplica) {
	b := &cf.barriers
	r.BarrierPassed = b.Passed()
	r.InSync = slices.DeleteFunc(r.InSync, func(id string) bool { return b.HasMissed(cf.sender.progressOf(id)) })
	if b.failed != nil && r.Problem == "" {
		r.Problem = b.failed.Error()
	}
}
