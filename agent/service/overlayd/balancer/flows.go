package balancer

import (
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// returnWithin is how long an address that has left may take to be reported again, before the
// flows that weren't made by a service address are ended. A container that restarts gets the same
// address, and may have new connections before we learn that it had stopped.
const returnWithin = time.Second

// tuple is a flow as one of its ends sends.
type tuple struct{ from, to netip.AddrPort }

// flow is an entry of the kernel's connection tracking.
type flow struct {
	protocol       uint8
	caller, callee tuple
}

func (f flow) translated() bool { return f.caller.to.Addr() != f.callee.from.Addr() }

// suspect is an address that seems lost, with the flows that it had at that moment.
type suspect struct {
	due   time.Time
	flows map[flow]bool
}

// verdict is what to do about the tracked flows.
type verdict struct {
	forget   map[flow]bool // their next packet is translated afresh
	reset    []flow        // some of these, of which an end is lost
	suspects map[netip.Addr]suspect
	settled  addresses // they have left, and have no flows any more
}

// judge compares flows with the networks. left are the addresses that were running and no longer
// are, and suspects those of the verdict before.
func judge(d description, flows []flow, left addresses, suspects map[netip.Addr]suspect, now time.Time) verdict {
	v := verdict{forget: map[flow]bool{}, suspects: map[netip.Addr]suspect{}, settled: addresses{}}
	running, services := setOf(d.running), byService(d.names)
	for a, s := range suspects {
		if !running[a] && now.Before(s.due) {
			v.suspects[a] = s
		}
	}
	// isLost is for an end that may also be a container which isn't reported yet.
	isLost := func(a netip.Addr, f flow) bool {
		if s, ok := suspects[a]; ok || running[a] {
			return !running[a] && s.flows[f] && !now.Before(s.due)
		}
		if left[a] || !contains(d.alive, a) {
			if v.suspects[a].flows == nil {
				v.suspects[a] = suspect{now.Add(returnWithin), map[flow]bool{}}
			}
			v.suspects[a].flows[f] = true
		}
		return false
	}
	for _, f := range flows {
		caller, called, callee := f.caller.from.Addr(), f.caller.to.Addr(), f.callee.from.Addr()
		i := slices.IndexFunc(d.bridges, func(b bridge) bool { return contains(b.blocks, caller) && contains(b.blocks, called) })
		if i < 0 {
			continue
		}
		balanced := contains(d.bridges[i].pools, called)
		ready := slices.Contains(services[service{d.bridges[i].slice, called}], callee)
		switch connected := f.protocol == unix.IPPROTO_TCP || f.protocol == unix.IPPROTO_SCTP; {
		case balanced && !f.translated(), balanced && !ready && !connected:
			v.forget[f] = true
		case balanced && !ready && !running[callee], isLost(caller, f), !balanced && isLost(callee, f):
			v.forget[f], v.reset = true, append(v.reset, f)
		}
	}
	for a := range left {
		if _, waiting := v.suspects[a]; !waiting {
			v.settled[a] = true
		}
	}
	return v
}

// localEnds returns the ends of a flow that are on this machine's bridges.
func (d description) localEnds(f flow) []tuple {
	return slices.DeleteFunc([]tuple{f.caller, f.callee}, func(t tuple) bool {
		return !slices.ContainsFunc(d.bridges, func(b bridge) bool { return b.slice.Contains(t.from.Addr()) })
	})
}
