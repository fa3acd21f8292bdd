package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Status is a container's health, in docker's words.
type Status string

// A container without a check has no status.
const (
	Starting  Status = "starting"
	Healthy   Status = "healthy"
	Unhealthy Status = "unhealthy"
)

// Result is how one check went.
type Result struct {
	Start, End time.Time
	Exit       int // 0: all is well; TimedOut: it was killed
	Output     string
}

// TimedOut is the exit code of a check that took too long.
const TimedOut = -1

// NoExitCode is that of a failed check which is no program, or could not be run.
const NoExitCode = -2

// State is what is known of a running container's health.
type State struct {
	Status Status
	Streak int // failures in a row that count
	// Startup says that the check that comes first has not succeeded yet; Passed and
	// Failed are how often it did and didn't.
	Startup        bool
	Passed, Failed int      // until the other check has a result
	Log            []Result // the last ones, the oldest first
}

// The defaults are docker's and podman's.
const (
	intervalUsual      = 30 * time.Second
	timeoutUsual       = 30 * time.Second
	retriesUsual       = 3
	startIntervalUsual = 5 * time.Second
	logUsual           = 5
	logBytesUsual      = 4096
	logMost            = 100 // this many results are kept where no limit is asked for
)

// OutputBytesMax is how much of a check's output is of any use.
const OutputBytesMax = 64 << 10

// First is how a container begins.
func (c Check) First() State {
	return State{Status: Starting, Startup: len(c.Startup.Test) > 0}
}

// Command is what to run next, and how long it may take.
func (c Check) Command(s State) (command []string, limit time.Duration) {
	if s.Startup {
		return argv(c.Startup.Test), cmp.Or(c.Startup.Timeout, timeoutUsual)
	}
	return argv(c.Test), cmp.Or(c.Timeout, timeoutUsual)
}

// counts is how long after a container's start failures begin to count. Without a
// start period that is when docker would look for the first time, which is one
// interval later: looking sooner must not end a container sooner.
func (c Check) counts() time.Duration {
	if c.StartPeriod > 0 || len(c.Startup.Test) > 0 {
		return c.StartPeriod
	}
	return max(cmp.Or(c.Interval, intervalUsual), 0)
}

// Next is the state after a result of a container that was started at that time,
// and what is to be done with the container: Kill, Restart, Stop, or nothing.
func (c Check) Next(s State, r Result, started time.Time) (next State, act string) {
	r.Output = truncate(r.Output, min(cmp.Or(c.LogBytesMax, logBytesUsual), OutputBytesMax))
	keep := min(cmp.Or(c.LogMax, logUsual), logMost)
	s.Log = append(slices.Clone(s.Log[max(len(s.Log)+1-keep, 0):]), r)
	if s.Startup {
		return c.startup(s, r.Exit == 0)
	}
	s.Passed, s.Failed = 0, 0
	switch {
	case r.Exit == 0:
		s.Status, s.Streak = Healthy, 0
	case s.Status == Starting && r.Start.Sub(started) < c.counts():
	default:
		s.Streak++
		if s.Streak >= cmp.Or(c.Retries, retriesUsual) {
			s.Status = Unhealthy
			return s, c.OnFailure
		}
	}
	return s, ""
}

// startup records a result of the check that comes first.
func (c Check) startup(s State, passed bool) (next State, act string) {
	if passed {
		s.Passed++
		s.Startup = s.Passed < c.Startup.Success
		return s, ""
	}
	s.Failed++
	if c.Startup.Retries > 0 && s.Failed >= c.Startup.Retries {
		s.Failed = 0
		return s, Restart
	}
	return s, ""
}

const (
	// earlyCheck is a container's age at its first check. Any sooner, a program that dies at once
	// could pass a check that asks little; compare registry.DiesAtOnce.
	earlyCheck = 150 * time.Millisecond
	// startPauseMin is its age at the second check, and the shortest pause after that.
	startPauseMin = 250 * time.Millisecond
)

// Due is when to look next at a container that was started at that time; zero is
// never. While failures don't count, it is soon at first and then later and later, so
// that a container that is quick to start is quickly healthy.
func (c Check) Due(s State, started time.Time) time.Time {
	last := started
	if n := len(s.Log); n > 0 {
		last = s.Log[n-1].End
	}
	growing := func(most time.Duration) time.Duration { return min(max(last.Sub(started)/2, startPauseMin), most) }
	interval := cmp.Or(c.Interval, intervalUsual)
	if s.Startup {
		interval = cmp.Or(c.Startup.Interval, intervalUsual)
	}
	counts := started.Add(c.counts())
	switch {
	case interval == Never:
		return time.Time{}
	case s.Startup && (c.Startup.Retries == 0 || len(s.Log) == 0):
		return last.Add(growing(interval))
	case s.Startup:
		return last.Add(interval)
	case s.Passed > 0: // the check that comes first has just succeeded
		return last
	case s.Status == Starting && last.Before(counts):
		next := last.Add(growing(cmp.Or(c.StartInterval, startIntervalUsual)))
		for _, at := range []time.Time{started.Add(earlyCheck), started.Add(startPauseMin), counts} {
			if last.Before(at) && at.Before(next) {
				next = at
			}
		}
		return next
	}
	return last.Add(interval)
}

// Why is what the last check has to say when it failed, in one line; otherwise nothing.
func (s State) Why() string {
	if len(s.Log) == 0 || s.Log[len(s.Log)-1].Exit == 0 {
		return ""
	}
	r := s.Log[len(s.Log)-1]
	if r.Exit == TimedOut || r.Exit == NoExitCode {
		line, _, _ := strings.Cut(r.Output, "\n")
		return line
	}
	lines := strings.FieldsFunc(r.Output, func(c rune) bool { return c == '\n' || c == '\r' })
	for i := len(lines) - 1; i >= 0; i-- {
		if line := strings.TrimSpace(lines[i]); line != "" {
			return fmt.Sprintf("exit %d: %s", r.Exit, truncate(line, lineBytesMax))
		}
	}
	return fmt.Sprintf("exit %d", r.Exit)
}

const lineBytesMax = 200 // bytes of a line for people

// truncate cuts text off after that many bytes, between two characters.
func truncate(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "")
}

// GracePeriod is how long the checks of a container of that age may fail before it counts as unhealthy.
func (c Check) GracePeriod(age time.Duration) time.Duration {
	const most = 24 * time.Hour // which also prevents an overflow
	interval := cmp.Or(max(c.Interval, 0), intervalUsual)
	retrying := min(float64(interval)*float64(cmp.Or(c.Retries, retriesUsual)), float64(most))
	return min(max(c.StartPeriod-age, 0), most) + time.Duration(retrying)
}
