package replicator

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// demand is the free room that the orders ask of the pool. A standby has the same demand as a
// primary, so that a failover finds the space there.
func (k *replicator) demand() (all space.Demand) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.hasOrders {
		return space.Demand{Unknown: true}
	}
	for _, d := range k.datasets {
		if o := d.next.Load(); k.isToHave(o.Dataset) {
			all.FairShare = !k.isDiskShared
			all.ReservedBytes = append(all.ReservedBytes, o.DataFreeBytes)
		}
	}
	return all
}

// isToHave says that an order, which may be nil, wants a copy on this machine.
func (k *replicator) isToHave(o *registry.Dataset) bool {
	return o != nil && !o.Removed && !slices.Contains(o.Dropped, k.machine)
}

// keepSpace grows the pool for the present demand, and notes the free room that results.
func (k *replicator) keepSpace(p host.Pool) error {
	p.SetDemand(k.demand())
	err := p.Reserve(0)
	free, unknown := p.VisibleFreeBytes()
	k.freeBytes.Store(free)
	return cmp.Or(err, unknown)
}

// shareState is the order for which a dataset has last had the pool grown.
type shareState struct {
	attempt   int64
	serves    bool
	freeBytes int64
}

// tendShare precedes the report that lets units start: many programs read their free room only
// once. Between starts, maintain keeps the space. Only run calls tendShare.
func (d *dataset) tendShare() {
	d.mu.Lock()
	next := shareState{attempt: d.order.attempt, serves: d.serves}
	if d.replicator.isToHave(d.order.Dataset) {
		next.freeBytes = d.order.DataFreeBytes
	}
	d.mu.Unlock()
	if next == d.share {
		return
	}
	p, err := d.replicator.openPool()
	if err != nil {
		return // follow has reported that
	}
	_ = d.replicator.keepSpace(p) // maintain reports the error, and a unit with little space is better than none
	d.mu.Lock()
	defer d.mu.Unlock()
	d.share = next
}

// reportShare needs the lock.
func (d *dataset) reportShare(r *registry.DatasetReplica) {
	r.DataFreeBytes = d.share.freeBytes
	r.LacksFree = d.replicator.freeBytes.Load() < d.share.freeBytes
}
