package fence

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

// earlyEnd is how long before the deadline the service may end; see watchScript.
const earlyEnd = 30 * hundredth

// lapseKept is how long after its end a lapse explains a stop: systemd may be slow to notice one.
const lapseKept = 15 * time.Second

// lapses remembers when and why the deadline last passed. It decides nothing about units.
type lapses struct {
	fed     bool   // this clusterd has moved the deadline
	ran     Moment // when it was last seen to run
	stalled bool   // it has not run for a lease's time, since the deadline last moved

	cause    calls.FenceCause // empty: there is no lapse
	from, to Moment
}

// running notes that clusterd runs. It is called about every second.
func (l *lapses) running(now Moment, lease time.Duration) {
	if l.ran != 0 && time.Duration(now-l.ran) > max(lease, 2*time.Second) {
		l.stalled = true
	}
	l.ran = now
}

// feeding notes that the deadline is about to move on from until. ended says that units have been
// stopped, and are not started again yet.
func (l *lapses) feeding(now, until Moment, ended func() bool) {
	l.check(now, until)
	if l.cause != "" && time.Duration(now-l.to) > lapseKept && !ended() {
		l.cause = ""
	}
	l.fed, l.stalled = true, false
}

// check begins or extends a lapse if the deadline until has passed.
func (l *lapses) check(now, until Moment) {
	late := until != 0 && now > until-Moment(earlyEnd)
	// The answer to an old heartbeat sets a deadline that has passed already.
	continues := l.cause != "" && until <= l.to+Moment(earlyEnd)
	switch {
	case late && continues:
		l.to = now
	case late:
		l.cause, l.from, l.to = l.presentCause(), min(until, now-Moment(hundredth)), now
	}
}

func (l *lapses) presentCause() calls.FenceCause {
	switch {
	case !l.fed:
		return calls.FenceStopped
	case l.stalled:
		return calls.FenceStalled
	}
	return calls.FenceNoAnswer
}

// Running is to be called every second, to tell a clusterd that stood still from one without answers.
func (s *Switch) Running() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, err := s.Clock()
	if err != nil {
		return
	}
	s.lapses.running(now, s.lease)
	if len(s.runs) > 0 && s.has(s.path(grantedEnded)) { // a standby may end the lapse before the next feed
		s.lapses.check(now, s.firstDeadline())
	}
}

// noteFeed is called with s.mu held, before the deadline moves.
func (s *Switch) noteFeed() {
	if len(s.runs)+len(s.stopped) == 0 {
		s.lapses = lapses{fed: true}
		return
	}
	if now, err := s.Clock(); err == nil {
		s.lapses.running(now, s.lease)
		s.lapses.feeding(now, s.firstDeadline(), s.Ended)
	}
}

// firstDeadline is the earliest of the fenced units'. The lock is held.
func (s *Switch) firstDeadline() Moment {
	granted, _ := s.namesIn(s.path(grantedDir)) // they then count as bound to the machine
	deadlines, first := Leases{s.disk, s.dir, s.Clock}.Read(), Moment(math.MaxInt64)
	for _, u := range slices.AppendSeq(slices.Clone(s.stopped), maps.Keys(s.runs)) {
		if slices.Contains(granted, u) {
			first = min(first, deadlines.Of(u))
		} else {
			first = min(first, deadlines.long)
		}
	}
	return first
}

// NoteStopped says that the fence has stopped a unit.
func (s *Switch) NoteStopped(u unit.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = append(s.stopped, u)
}

// Conclude describes a fence that is over, once. It has no units if there is none.
func (s *Switch) Conclude() calls.Fence {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.stopped) == 0 || !s.Held() || s.Ended() {
		return calls.Fence{}
	}
	slices.Sort(s.stopped)
	f := calls.Fence{Units: slices.Compact(s.stopped), Cause: calls.FenceWatchdog}
	if l := s.lapses; l.cause != "" {
		f.Cause, f.Duration = l.cause, time.Duration(l.to-l.from)
	}
	s.stopped = nil
	return f
}
