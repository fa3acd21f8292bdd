package trial

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/agent/healthcheck/extra"
	"github.com/clusterd/clusterd/registry"
)

const (
	// interval is from the start of one check to that of the next. It leaves a margin to the promised 2 s.
	interval = 1500 * time.Millisecond
	// recheck takes its place after a first failure: visitors are turned away only after a second one.
	recheck = 250 * time.Millisecond
	// followMax is how long a run that has passed is still checked while other copies are updated. Among
	// thousands of copies, one would always have a failed check, and the update would never go on.
	followMax = time.Minute
	// slackMin is how much longer than usual a check may take before it counts as overdue.
	slackMin = 2 * time.Second
	// firstCheckMax takes its place while the usual time is not known.
	firstCheckMax = 5 * time.Second
	// failuresMin keeps a single timeout from using up a short patience.
	failuresMin = 3
	// patienceUsual is for a unit without a health check. It is that of docker's default settings.
	patienceUsual = 90 * time.Second
)

// evidence is what the extra checks of one run have shown.
type evidence struct {
	since   time.Time     // the run serves
	length  time.Duration // of the watch
	last    time.Time     // when the latest finished check began
	slowest time.Duration // of the checks that have passed
	isLate  bool          // a check has been overdue since the last one passed

	why      string    // the latest check has failed; empty: it has not
	failures int       // in a row
	deadline time.Time // for these failures to end
	failed   bool      // they have not
}

func (e evidence) end() time.Time { return e.since.Add(e.length) }

// after adds a check that ran between two times.
func (e evidence) after(r extra.Result, began, now time.Time) evidence {
	if r.Failure == "" {
		return evidence{since: e.since, length: e.length, last: began, slowest: max(e.slowest, now.Sub(began))}
	}
	if e.failures == 0 {
		e.deadline = began.Add(cmp.Or(r.Patience, patienceUsual))
	}
	e.last = began
	e.why = r.Failure
	e.failures++
	e.failed = e.failures >= max(r.Retries, failuresMin) && !now.Before(e.deadline)
	return e
}

// next is when the next check begins; false: there is none.
func (e evidence) next() (time.Time, bool) {
	at := cmp.Or(e.last, e.since).Add(interval)
	if e.failures == 1 {
		at = e.last.Add(recheck)
	}
	if e.last.Before(e.end()) && at.After(e.end()) {
		at = e.end()
	}
	return at, e.failures > 0 || e.last.Before(e.end().Add(followMax))
}

// overdueAfter allows for two checks, since an extra one waits for a regular one.
func (e evidence) overdueAfter() time.Duration {
	if e.last.IsZero() {
		return firstCheckMax
	}
	return 2*e.slowest + slackMin
}

// verdict is a run's state, with the reason for an alarm. A single failed check has none: it halts the
// update, but is no problem yet, and must not move visitors to the old version and back.
type verdict struct {
	state registry.WatchState
	why   string
}

func (e evidence) verdict() verdict {
	switch {
	case e.failed:
		return verdict{registry.WatchState_WATCH_FAILED, e.why}
	case e.failures == 1 && !e.isLate:
		return verdict{state: registry.WatchState_WATCH_DOUBTED}
	case e.failures > 0 || e.isLate:
		return verdict{registry.WatchState_WATCH_DOUBTED, cmp.Or(e.why, "its health check has not answered yet")}
	case e.last.Before(e.end()):
		return verdict{state: registry.WatchState_WATCH_OPEN}
	}
	return verdict{state: registry.WatchState_WATCH_PASSED}
}

// beforeListening is the verdict on a run that does not serve yet. The report has the reason already.
func beforeListening(o *registry.Observed) verdict {
	switch {
	case o.Backend == nil || o.Backend.Port != 0:
		return verdict{}
	case o.Backend.Problem != "" && o.Health != "starting": // a health check sets its own time limit
		return verdict{state: registry.WatchState_WATCH_FAILED}
	}
	return verdict{state: registry.WatchState_WATCH_OPEN}
}

func (v verdict) report(o *registry.Observed) {
	o.Watch = v.state
	o.WatchReason = v.why
}
