package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// LateMax is how late a timer without Persistent=yes still starts a run that fell due while
// it was on no machine. That is enough for a move or a reboot, and no catching up after an outage.
const LateMax = 10 * time.Minute

// Start is how a timer is to be started.
type Start struct {
	// State is the timer's from then on; nil if the cluster does not track it.
	State *registry.TimerState
	// Stamp is what systemd is to take for the time that the timer last elapsed; zero leaves
	// that to systemd.
	Stamp time.Time
	// DropIn is a [Timer] section; empty when the timer's own file will do.
	DropIn string
	// Alone says to start it without the units that it requires or wants: that is its service,
	// which has had the run that comes with the timer's start.
	Alone bool
}

// Resume returns how to start a timer in a generation, given its state so far, which may be nil.
// Another generation than the state's is a start by an operator. rebooted says that the timer
// was on this machine before its boot.
func Resume(t unit.Timer, was *registry.TimerState, generation uint64, rebooted bool, at time.Time) Start {
	now, s := at.UnixMicro(), registry.MergeTimers(was, nil)
	fresh := s.Generation != generation
	if fresh {
		s.Generation, s.SinceUnixUs = generation, now
	}
	// The old schedule has decided what was due until now. The new one would find runs in that past.
	changed := s.Schedule != "" && s.Schedule != t.Schedule
	missed := changed && t.Persistent && s.DueUnixUs > s.CoveredUnixUs && s.DueUnixUs <= now
	if s.Schedule != t.Schedule {
		s.Schedule = t.Schedule
		s.DueUnixUs = 0
	}
	switch {
	case s.CoveredUnixUs == 0, fresh && !t.Persistent, changed:
		s.CoveredUnixUs = now
	case !t.Persistent:
		s.CoveredUnixUs = max(s.CoveredUnixUs, now-(LateMax+t.Leeway).Microseconds())
	}
	start := Start{State: proto.CloneOf(s), Stamp: time.UnixMicro(min(s.CoveredUnixUs, now))}
	next, recurs := nextByInterval(t, s, now)
	hasRun := s.StartedUnixUs > 0 && s.EndedUnixUs >= s.StartedUnixUs
	start.Alone = t.PullsService && (!fresh && hasRun || changed && s.StartedUnixUs > 0)
	owesRun := s.Unfinished() || missed
	if fresh && !recurs && !owesRun {
		// With a stamp, systemd would skip an OnBootSec= that has passed.
		if len(t.AfterStart) > 0 && len(t.AfterBoot) == 0 {
			return withFixedTimes(start, t, now)
		}
		if changed && s.TriggeredUnixUs > 0 && len(t.AfterBoot) > 0 {
			start.DropIn = dropIn(unit.Timer{}, nil)
			return start
		}
		if !t.Persistent || !t.Calendar || was.GetCoveredUnixUs() == 0 {
			start.Stamp = time.Time{}
		}
		return start
	}
	times := onceOnly(t, s, recurs, rebooted, now)
	if recurs && (len(times) == 0 || next < times[0]) { // after an earlier run, systemd counts from that
		times = slices.Insert(times, 0, next)
	}
	if owesRun || len(times) > 0 && times[0] <= now {
		// systemd elapses once, however much is overdue; and at once if that is by more than its
		// default accuracy.
		overdue := start.Stamp.Add(-time.Minute)
		start.Stamp = overdue.Add(-time.Second)
		times = slices.DeleteFunc(times, func(due int64) bool { return due <= now || recurs && due == next })
		times = slices.Insert(times, 0, overdue.UnixMicro())
	}
	start.DropIn = dropIn(t, times)
	return start
}

// Reschedule returns how to start a timer that the cluster does not track, in place of an earlier file.
// next is when that file was due next; zero: it was stopped. Nil leaves the start to systemd.
func Reschedule(was, t unit.Timer, next, now time.Time) *Start {
	isOverdue := !next.IsZero() && !next.After(now)
	if was.Schedule == t.Schedule || !t.Persistent || isOverdue {
		return nil
	}
	return &Start{Stamp: now}
}

// withFixedTimes turns OnActiveSec= into absolute times for an operator's start. systemd would
// count those spans again from each daemon-reload, which repeats a run or puts it off.
func withFixedTimes(start Start, t unit.Timer, now int64) Start {
	var times []int64
	for _, span := range t.AfterStart {
		times = append(times, now+span.Microseconds())
	}
	if slices.Min(times) == now { // only a time after the stamp elapses
		start.Stamp = start.Stamp.Add(-time.Second)
	}
	start.DropIn = dropIn(t, times)
	return start
}

// nextByInterval returns when OnUnitActiveSec= or OnUnitInactiveSec= is due next; false if
// the timer has neither, or its service has never run.
func nextByInterval(t unit.Timer, s *registry.TimerState, now int64) (next int64, ok bool) {
	var times []int64
	count := func(from int64, spans []time.Duration) {
		if from != 0 && len(spans) > 0 { // a clock that was far ahead must not put it off
			times = append(times, min(from, now)+slices.Min(spans).Microseconds())
		}
	}
	count(s.StartedUnixUs, t.AfterRunStart)
	count(s.EndedUnixUs, t.AfterRunEnd)
	if len(times) == 0 {
		return 0, false
	}
	return slices.Min(times), true
}

// onceOnly returns the times of OnActiveSec=, OnBootSec= and OnStartupSec= that have not
// elapsed yet, sorted. Beside an interval, the boot only gives the first run.
func onceOnly(t unit.Timer, s *registry.TimerState, recurs, rebooted bool, now int64) []int64 {
	var times []int64
	count := func(from int64, spans []time.Duration) {
		for _, span := range spans {
			if due := from + span.Microseconds(); due > s.TriggeredUnixUs {
				times = append(times, due)
			}
		}
	}
	count(s.SinceUnixUs, t.AfterStart)
	switch {
	case recurs:
	case rebooted:
		count(now, t.AfterBoot)
	case s.TriggeredUnixUs < s.SinceUnixUs: // its first machine had booted by then
		count(s.SinceUnixUs, t.AfterBoot)
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// dropIn replaces the timer's spans that elapse once by absolute times. Those stay as they are
// when systemd reloads, and the stamp says which have elapsed.
func dropIn(t unit.Timer, times []int64) string {
	lines := []string{"[Timer]", "Persistent=yes"}
	if len(t.AfterStart)+len(t.AfterBoot) > 0 {
		lines = append(append(lines, "OnCalendar="), t.Recurring...) // an empty one drops all kinds
		if len(t.Recurring)+len(times) == 0 {
			times = []int64{0} // systemd refuses a timer without any time
		}
	}
	for _, due := range times {
		lines = append(lines, fmt.Sprintf("OnCalendar=%s UTC", time.UnixMicro(min(due, calendarEnd)).UTC().Format(calendarLayout)))
	}
	return strings.Join(lines, "\n") + "\n"
}

const (
	calendarLayout = "2006-01-02 15:04:05.000000"
	calendarEnd    = 7_226_582_400_000_000 // 2199-01-01 in microseconds: systemd reads no later year
)
