package balancer

import (
	"net/netip"
	"slices"
	"time"
)

// lingerMax is how long the kernel may go on sending what a program has written before its exit.
const lingerMax = 30 * time.Second

// lingering has the connections of ended instances whose reset is put off.
//
// A machine that works closes the connections of a program that exits. So one that is still
// established has data before its FIN, and a reset would destroy that data.
type lingering map[flow]reprieve

type reprieve struct {
	ended netip.Addr
	due   time.Time
}

// spare takes the connections that may linger out of a verdict, and adds those whose time is over.
// It returns the next lingering, and the connections to check because the address runs again.
func (l lingering) spare(d description, v *verdict, states map[flow]tcpState, now time.Time) (next lingering, check []flow) {
	next, running := lingering{}, setOf(d.running)
	v.reset = slices.DeleteFunc(v.reset, func(f flow) bool {
		_, lingers := l[f]
		if lingers && states[f].isOpen() {
			delete(v.forget, f)
			return true // see below
		}
		if !states[f].isEstablished() || !d.bothHaveLeases(f) {
			return false
		}
		ended := f.callee.from.Addr()
		if running[ended] {
			ended = f.caller.from.Addr()
		}
		next[f] = reprieve{ended, now.Add(lingerMax)}
		delete(v.forget, f)
		return true
	})
	for f, r := range l {
		switch {
		case !states[f].isOpen():
		case running[r.ended]:
			check = append(check, f)
		case now.Before(r.due) && d.bothHaveLeases(f):
			next[f] = r
		default:
			v.forget[f], v.reset = true, append(v.reset, f)
		}
	}
	for _, r := range next {
		delete(v.settled, r.ended) // the next process must know of it, too
	}
	return next, check
}

func (d description) bothHaveLeases(f flow) bool {
	hasLease := func(a netip.Addr) bool {
		return slices.ContainsFunc(d.alive, func(slice netip.Prefix) bool { return slice.Contains(a) && d.leases[slice] != 0 })
	}
	return hasLease(f.caller.from.Addr()) && hasLease(f.callee.from.Addr())
}
