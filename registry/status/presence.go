package status

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Presence is what a control machine knows of a machine's presence.
type Presence struct {
	Living    bool           // it keeps its lease
	Away      *registry.Away // the mark of a clusterd that stopped; nil: there is none
	AwayKnown time.Time      // when that mark appeared; zero: it was there at the first look
	Missing   time.Time      // since when its lease is known to be gone
	Drained   bool           // its units are to leave
	GivenUp   bool           // gossip agrees that it is dead
	Unheard   time.Time      // then: since when it has answered nobody; zero: that is not known
}

// Timeouts say how long machines are waited for.
type Timeouts struct {
	Grace     time.Duration // for one that is silent
	Settle    time.Duration // the same, when gossip agrees that it is dead
	AwayLimit time.Duration // for one whose clusterd was stopped
	// Silence is the shortest silence after which Settle can be over: a lease, less the time
	// between two keep-alives, plus Settle. A machine that is known to have been silent for that
	// long is not waited for until the end of Settle. 0: it is.
	Silence time.Duration
}

// Cause is why a machine's units are held, or lost.
type Cause int

const (
	Present     Cause = iota
	Leaving           // its clusterd has stopped, and its lease lasts a little longer
	Silent            // its lease ran out a short while ago
	Away              // its clusterd was stopped
	AwayDrained       // the same, and nobody wants to wait for it
	AwayTooLong       //
	ShutDown          // the whole machine is down
	Confirmed         // an operator says that it is dead
	Dead              //
)

// Verdict says what becomes of a machine's units. It holds until something changes, or
// until Until if that is set.
type Verdict struct {
	Cause Cause
	Since time.Time // of an away mark: when the machine left
	Until time.Time
}

// Lost reports whether the machine's units may start elsewhere. The units of a machine
// that is missing but not lost are held.
func (v Verdict) Lost() bool { return v.Cause >= AwayDrained }

// Judge says what becomes of a machine at a moment.
func (p Timeouts) Judge(s Presence, now time.Time) Verdict {
	switch {
	case s.Living && s.Away == nil:
		return Verdict{}
	case s.Away != nil:
		return p.judgeAway(s, now)
	}
	until := s.Missing.Add(p.Grace)
	if settled := p.settled(s); s.GivenUp && settled.Before(until) {
		until = settled
	}
	if now.Before(until) {
		return Verdict{Cause: Silent, Until: until}
	}
	return Verdict{Cause: Dead}
}

// settled is when a machine that gossip has given up is dead. The end of a lease says only roughly
// when the machine fell silent: it depends on the last keep-alive, and a new leader of etcd
// extends all leases. Gossip knows better, unless it lost the machine long before the registry did.
func (p Timeouts) settled(s Presence) time.Time {
	left := s.Unheard.Add(p.Silence).Sub(s.Missing)
	if p.Silence == 0 || left <= -p.Silence {
		return s.Missing.Add(p.Settle)
	}
	return s.Missing.Add(min(max(left, together), p.Settle))
}

// together is how long etcd takes to revoke some hundred leases that ended at one moment. Their
// machines are to be counted together.
const together = 100 * time.Millisecond

func (p Timeouts) judgeAway(s Presence, now time.Time) Verdict {
	left := time.UnixMilli(s.Away.GetSinceUnixMs())
	switch {
	case s.Living:
		return Verdict{Cause: Leaving, Since: left}
	case s.Away.GetConfirmedBy() != "":
		return Verdict{Cause: Confirmed, Since: left}
	case s.Away.GetShutdown():
		return Verdict{Cause: ShutDown, Since: left}
	}
	// The machine's own clock counts only when there is no other, and never makes the
	// wait longer.
	if !s.AwayKnown.IsZero() {
		left = s.AwayKnown
	}
	if s.Missing.Before(left) {
		left = s.Missing
	}
	v := Verdict{Cause: Away, Since: left, Until: left.Add(p.AwayLimit)}
	switch {
	case !now.Before(v.Until):
		v = Verdict{Cause: AwayTooLong, Since: left}
	case s.Drained:
		v.Cause = AwayDrained
	}
	return v
}
