package pool

import (
	"math"

	"github.com/clusterd/clusterd/agent/linux/lent"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// This file reserves disk space for the volumes in a pool.
//
// A pool in a file takes space from the machine's disk only as it grows, and a program sees only the free
// space inside that file. Some programs size themselves by that figure, or refuse to start. So the pool
// grows ahead of its data, until it has the free space that a [space.Demand] asks for.

// SetDemand sets how much free space the pool is to have. It does not resize the pool: the next
// [Pool.Reserve] grows the file to that target, and [Pool.Shrink] stops at it.
func (p *Pool) SetDemand(d space.Demand) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demand = d
	if p.device == "" || d.Unknown {
		return
	}
	// Other processes count the file's free space as space that the disk can get back. This mark exempts
	// the reservation. Only a full or broken pool refuses it; both are reported, and the next call retries.
	_ = lent.MarkReserved(p.Dir, d.LargestReservation(math.MaxInt64))
}

// VisibleFreeBytes returns the free space that programs see in the pool now. Unlike [Pool.FreeSpace], it
// leaves out the space by which the pool's file could still grow.
func (p *Pool) VisibleFreeBytes() (int64, error) {
	_, free, err := statDisk(p.Dir)
	return free, err
}

// readSpaceAndDemand returns all that decides whether the pool's file grows or shrinks. p.mu is held.
func (p *Pool) readSpaceAndDemand() (freeSpace, error) {
	r, err := p.readSpace()
	r.demand = p.demand
	return r, err
}

// targetFreeBytes returns the free space that the pool should still have after a write of writeBytes.
func (r freeSpace) targetFreeBytes(writeBytes int64) int64 {
	usedBytes := r.size - r.free + writeBytes
	availableBytes := r.free + r.spare - writeBytes
	return r.demand.TargetFreeBytes(usedBytes, availableBytes)
}
