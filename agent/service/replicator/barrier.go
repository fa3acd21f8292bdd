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
	isCurrent := !d.needsSnapshot()
	d.barriers.Begin(d.order.Dataset, d.newest(), isCurrent, time.Now())
	d.barriers.failed = nil
	d.wakeSenders()
	d.passBarrier()
}

// advanceBarrier says whether the next barrier is to begin.
func (d *dataset) advanceBarrier() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	isReset := d.barriers.Follow(d.order.Dataset, d.serves)
	if isReset {
		d.barriers.failed = nil
	}
	d.passBarrier()
	return d.serves && d.barriers.IsDue(d.order.Dataset)
}

// passBarrier ends the pending barrier, unless a standby holds it up. The lock is held.
func (d *dataset) passBarrier() {
	if d.barriers.IsPending() {
		d.barriers.Pass(d.order.Dataset, d.allProgress(), time.Now())
	}
}

// reportBarrier also takes the standbys that were left out off the list of those in sync, so that the
// registry learns both with one write. The lock is held.
func (d *dataset) reportBarrier(r *registry.DatasetReplica) {
	b := &d.barriers
	r.BarrierPassed = b.Passed()
	r.InSync = slices.DeleteFunc(r.InSync, func(id string) bool { return b.HasMissed(d.progressOf(id)) })
	if b.failed != nil && r.Problem == "" {
		r.Problem = b.failed.Error()
	}
}
