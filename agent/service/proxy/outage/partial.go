package outage

import (
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	// GiveUpAfter is how long a client must have waited before its leaving is a failure. It is a little less
	// than a timeout of 2 s, which includes the handshake.
	GiveUpAfter = 1800 * time.Millisecond
	// A path is quick once quickMin responses have come within quickMax, and none after longPollMin.
	quickMax    = time.Second
	quickMin    = 3
	longPollMin = 10 * time.Second
)

// partial finds the partial failure of a route; see [rate]. Reads and writes are judged apart, since
// the many reads of a site would hide the failure of its writes.
type partial struct {
	reads, writes rate
	// known has the clients that were served, and how fast paths answer; nil before the first success. It is
	// apart from [Watch.worked], in which the unique requests of a busy site soon replace all else.
	known *fingerprintSet
}

// longPollMark is the member of known that says that a path answers slowly by design.
func longPollMark(prints Fingerprints) uint64 { return ^prints.Target }

func (p *partial) rateOf(v Visit) *rate {
	if v.IsWrite() {
		return &p.writes
	}
	return &p.reads
}

// note takes a visit. worked has the route's earlier successes.
func (p *partial) note(v Visit, prints Fingerprints, worked *fingerprintSet) {
	switch {
	case v.Outcome == Served:
		p.noteSuccess(v, prints)
	case v.Outcome != Rejected && v.Failure.Cause != "":
		p.rateOf(v).addFailure(v, p.blameOf(v, prints, worked))
	}
}

func (p *partial) noteSuccess(v Visit, prints Fingerprints) {
	p.rateOf(v).addSuccess()
	if p.known == nil {
		p.known = new(fingerprintSet)
	}
	p.known.add(prints.caller)
	switch {
	case v.Waited <= quickMax:
		p.known.count(prints.Target, quickMin)
	case v.Waited >= longPollMin:
		p.known.add(longPollMark(prints))
	}
}

func (p *partial) blameOf(v Visit, prints Fingerprints, worked *fingerprintSet) blame {
	if v.Outcome == Unanswered {
		if v.Failure.Cause != ingress.CauseTimeout { // it has waited for an instance or a standby
			return blame{isCertain: true}
		}
		if isQuick := p.known.hasCounted(prints.Target, quickMin) && !p.known.has(longPollMark(prints)); !isQuick {
			return blame{}
		}
	}
	isOfHabit := worked.hasCounted(prints.Habit(), v.successesMin())
	return blame{
		isCertain:    worked.hasCounted(prints.Exact, v.successesMin()),
		isOfCustomer: isOfHabit || p.known.has(prints.caller),
		isOfHabit:    isOfHabit,
	}
}

// endTotalOutage is for a probe that passes after others have failed.
func (p *partial) endTotalOutage() {
	p.reads.endTotalOutage()
	p.writes.endTotalOutage()
}

func (p *partial) isIdle() bool {
	p.reads.update()
	p.writes.update()
	return p.reads.isIdle() && p.writes.isIdle()
}

func (p *partial) verdict() ingress.Failure {
	reads := p.reads.verdict()
	writes := p.writes.verdict()
	if writes.Weight() <= reads.Weight() {
		return reads
	}
	writes.OnlyWrites = true
	return writes
}
