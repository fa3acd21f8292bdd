package trial

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/registry"
	routes "github.com/clusterd/clusterd/registry/ingress/evidence"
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
	// usualGracePeriod is for a unit without a health check. It is that of docker's default settings.
	usualGracePeriod = 90 * time.Second
	// endingMax is how long before the end of a watch the browsers may leave the old version.
	endingMax = time.Second
)

// result is how one check went.
type result struct {
	extra.Result
	waits      bool   // it lacks evidence, which may still come
	unknown    string // it has passed for lack of evidence
	isHeldBack bool   // see [routes.Verdict], also for the next
	goesOn     bool
}

func resultOf(v routes.Verdict) result {
	r := result{waits: v.Outcome == routes.Waits, isHeldBack: v.IsHeldBack, goesOn: v.GoesOn}
	switch v.Outcome {
	case routes.Fails:
		r.Failure = v.Why
		r.GracePeriod = v.GracePeriod
	case routes.Unknown:
		r.unknown = v.Why
	}
	return r
}

// evidence is what the extra checks of one run have shown.
type evidence struct {
	since   time.Time     // the run serves, or has passed its first probes
	length  time.Duration // of the watch
	last    time.Time     // when the latest finished check began
	slowest time.Duration // of the checks that have not failed
	isLate  bool          // a check has been overdue since the last of those

	hasVisitors bool   // an ingress leads to it
	isUntried   bool   // its routes have yet to pass their first probes
	latest      result // of the latest check

	failures int       // in a row
	deadline time.Time // for these failures to end
	failed   bool      // they have not
}

func (e evidence) end() time.Time { return e.since.Add(e.length) }

func (e evidence) stage(now time.Time) routes.Stage {
	left := e.end().Sub(now)
	return routes.Stage{
		IsLate:   !e.isUntried && left < e.length/2,
		IsEnding: e.failures == 0 && left <= endingMax,
		IsLast:   e.last.Before(e.end()) && left <= 0,
	}
}

// after adds a check that ran between two times.
func (e evidence) after(r result, began, now time.Time) evidence {
	hasPassed := r.Failure == "" && !r.waits
	isAdmitted := e.isUntried && !r.isHeldBack && r.Failure == ""
	if isAdmitted || hasPassed && e.latest.waits { // the watch is of a run that serves visitors
		e.since = began
	}
	e.isUntried = e.isUntried && !isAdmitted
	e.last = began
	previous := e.latest
	e.latest = r
	if r.Failure == "" {
		e.slowest = max(e.slowest, now.Sub(began))
		e.isLate = false
		e.failures = 0
		e.failed = false
		return e
	}
	deadline := began.Add(cmp.Or(r.GracePeriod, usualGracePeriod))
	isClearer := r.GracePeriod < previous.GracePeriod && deadline.Before(e.deadline)
	if e.failures == 0 || isClearer {
		e.deadline = deadline
	}
	e.failures++
	e.failed = e.failures >= max(r.Retries, failuresMin) && !now.Before(e.deadline)
	return e
}

// next is when the next check begins; false: there is none.
func (e evidence) next() (time.Time, bool) {
	at := cmp.Or(e.last, e.since).Add(interval)
	switch {
	case e.isUntried && e.last.IsZero():
		at = e.since
	case e.failures == 1:
		at = e.last.Add(recheck)
	}
	marks := []time.Time{e.end()}
	if e.hasVisitors && e.length > 2*endingMax {
		marks = append(marks, e.end().Add(-endingMax))
	}
	for _, mark := range marks {
		if e.last.Before(mark) && at.After(mark) {
			at = mark
		}
	}
	lacksEvidence := e.latest.waits || e.latest.unknown != ""
	isOpen := e.failures > 0 || lacksEvidence || e.latest.goesOn
	return at, isOpen || e.last.Before(e.end().Add(followMax))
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
	state     registry.WatchState
	why       string
	isUntried bool
	unknown   string
}

func (e evidence) verdict() verdict {
	v := verdict{state: registry.WatchState_WATCH_PASSED, isUntried: e.isUntried, unknown: e.latest.unknown}
	switch {
	case e.failed:
		v.state = registry.WatchState_WATCH_FAILED
		v.why = e.latest.Failure
	case e.failures == 1 && !e.isLate:
		v.state = registry.WatchState_WATCH_DOUBTED
	case e.failures > 0 || e.isLate:
		v.state = registry.WatchState_WATCH_DOUBTED
		v.why = cmp.Or(e.latest.Failure, "its check has not answered yet")
	case e.last.Before(e.end()) || e.latest.waits:
		v.state = registry.WatchState_WATCH_OPEN
	}
	return v
}

// differsFrom ignores a new text of a reason: the output of a failing check may differ each time.
func (v verdict) differsFrom(was verdict) bool {
	hasReason := was.why == "" && v.why != ""
	isUnknownNews := (was.unknown == "") != (v.unknown == "")
	hasNewState := v.state != was.state || v.isUntried != was.isUntried
	return hasNewState || hasReason || isUnknownNews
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
	o.Untried = v.isUntried
	o.WatchUnknown = v.unknown
}
