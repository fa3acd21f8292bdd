package steps

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
)

// Evidence is what the machines have seen of a unit lately.
type Evidence struct {
	Watch          time.Duration // how long the release watches each of its runs; zero: not at all
	Runs           bool          // a copy has a program that could still fail
	Unchecked      bool          // a copy lacks a passing check from the end of its watch
	Doubted        bool          // the latest check of a copy has failed
	Broken         bool          // a copy does not serve, or its checks have failed for too long
	Serves         bool          // a copy does
	Crashed        bool          // a copy has exited, and was restarted or is about to be
	AwaitsRestart  bool          // it is about to be
	AwaitsListener bool          // a copy runs the present version, but does not listen yet
	Listens        bool          // a copy does so at the ports of its routes

	Unknown string // why its checks can't tell whether it works
	Overdue string // it still does not listen, long after its start
}

// Replaces says that the release changes or removes a unit.
func (r *Release) Replaces() bool { return r.Changed+r.Removed > 0 }

// watchStart is for a started unit that is well. Where the release only adds units, the watch delays its
// end, but no later step.
func (p *pass) watchStart(m *Member) progress {
	if p.Replaces() || m.Restarts > 0 {
		if !p.over(m.Since, m.Settle) || m.Unchecked {
			return settling
		}
		return passed
	}
	if m.Unchecked || m.Runs && !p.over(m.Since, m.Watch) {
		p.watching = true
	}
	return passed
}

// recoveryMax is how long a unit may take to notice that another one is back. It covers docker's default
// interval of health checks.
const recoveryMax = 45 * time.Second

// latestStart returns when a unit of the release last came up; now, if one is still starting. Any other unit
// may need it, whatever the order says.
func (r *Release) latestStart(now time.Time) (last time.Time) {
	for _, m := range r.members() {
		switch {
		case m.Watch == 0, !m.Told, m.Crashed:
		case m.State == Busy:
			return now
		case m.State == Healthy && m.Since.After(last):
			last = m.Since
		}
	}
	return last
}

// watchSettled is for a unit whose rollout is over. It may break while later units are updated, and the
// release is not good then. A crash from which it recovers in time may be the work of those units, so they
// go on, and the end of the release waits until the next run has settled.
func (p *pass) watchSettled(s *Step, m *Member) progress {
	isBroken := m.Broken && m.State >= Failing
	timeout := max(m.Settle, rolling.FailingTimeout)
	// A quick restart shows only in the count.
	keepsCrashing := m.State == Failed && min(m.Restarted.Sub(m.Since), m.Restarted.Sub(p.lastStart)) > timeout
	staysBroken := isBroken && p.over(m.Since, timeout) && p.over(p.lastStart, recoveryMax)
	switch {
	case m.Watch == 0:
	case staysBroken, keepsCrashing:
		return p.fail(s, m, m.Why)
	case isBroken, m.Doubted:
		return working
	case !m.Crashed, m.State == Done:
	case m.Broken, m.Unchecked, !p.over(m.Restarted, m.Settle):
		p.watching = true
	}
	return passed
}
