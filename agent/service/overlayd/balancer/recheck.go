package balancer

import (
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A machine that was taken for dead may return with its containers. Others have reset their ends
// of its connections meanwhile, and an end that only waits would never find out. So each machine
// makes its ends send an acknowledgement, which the far end ignores or answers with a reset.
//
// That is repeated, with pauses that double from recheckFirst to recheckLast: the tunnel may not
// work yet, and the other machine may act late on the view in which this one was dead.
const (
	recheckFirst = time.Second
	recheckLast  = 32 * time.Second
)

// returned lists the machine subnets of the machines that have a new lease, or are no longer lost. At the
// start of the process these are all, since it doesn't know what it has missed.
func returned(old, next description) (all []netip.Prefix) {
	for _, slice := range next.alive {
		before, wasAlive := old.leases[slice]
		hasNewLease := next.leases[slice] != 0 && next.leases[slice] != before
		if hasNewLease || !wasAlive {
			all = append(all, slice)
		}
	}
	return all
}

// recheck has the connections that were open when one of their machines returned.
type recheck struct {
	flows map[flow]bool
	due   time.Time
	pause time.Duration
}

// next returns the connections to check now. Only those that are open at a return are
// followed, so a machine that joins causes no further work.
func (r *recheck) next(d description, returned []netip.Prefix, states map[flow]tcpState, now time.Time) (due []flow) {
	followed := map[flow]bool{}
	for f, state := range states {
		if !state.isOpen() {
			continue
		}
		hasReturned := contains(returned, f.caller.from.Addr()) || contains(returned, f.callee.from.Addr())
		if hasReturned && d.crossesTunnel(f) {
			followed[f], r.due, r.pause = true, now, 0
		} else if r.flows[f] {
			followed[f] = true
		}
	}
	r.flows = followed
	if now.Before(r.due) {
		return nil
	}
	for f := range r.flows { // in another order each time, since old kernels answer only 1,000 a second
		due = append(due, f)
	}
	if r.pause == recheckLast {
		r.flows = nil
	}
	r.pause = backoff.Double(r.pause, recheckFirst, recheckLast)
	r.due = now.Add(r.pause)
	return due
}

// crossesTunnel says whether a flow is between a container here and another machine of its network.
// The proxy, which has the gateway's address, sends keepalives of its own.
func (d description) crossesTunnel(f flow) bool {
	return slices.ContainsFunc(d.bridges, func(b bridge) bool {
		here, there := f.caller.from.Addr(), f.callee.from.Addr()
		if !b.slice.Contains(here) {
			here, there = there, here
		}
		isContainer := b.slice.Contains(here) && here != b.slice.Addr().Next()
		return isContainer && contains(b.blocks, there) && !b.slice.Contains(there)
	})
}
