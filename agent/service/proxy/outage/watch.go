package outage

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Watch is what a proxy has seen of one route. Set the exported fields before its first use.
type Watch struct {
	Route route.Route
	// OfWrites says that it has only the requests that need a confirmation. Reads that work would
	// hide their failure.
	OfWrites bool

	mu          sync.Mutex
	isActive    bool // a Monitor follows it
	unanswered  int  // requests
	doubt       doubt
	streak      streak
	writeStreak streak          // only a write that succeeds ends it
	worked      *fingerprintSet // nil before the first success
	front       frontPage
	partial     partial // unused with OfWrites
}

// doubt lasts from a request until a request or a probe succeeds. Zero: there is none.
type doubt struct {
	since     time.Time
	hasFailed bool // a request has ended without an answer, or with an error
	errors    errorSpan
	probed    ingress.Failure // zero before the first probe has ended
	probedAt  time.Time       // when probed was set
}

// errorSpan is when the program has answered visitors with errors. A front page that is not known to
// have worked may always fail, so its error counts only together with these.
type errorSpan struct{ first, last time.Time }

const (
	// errorSpanMin is longer than one visit, with its images and retries.
	errorSpanMin = 10 * time.Second
	// errorAgeMax bridges the pauses between the visitors of a quiet site.
	errorAgeMax = 10 * time.Minute
)

func (s *errorSpan) extend() {
	s.last = time.Now()
	if s.first.IsZero() {
		s.first = s.last
	}
}

func (s *errorSpan) isLong() bool { return s.last.Sub(s.first) >= errorSpanMin }

func (s *errorSpan) isRecent() bool { return time.Since(s.last) < errorAgeMax }

// frontPage is what is known of the page that probes ask for. Some sound programs always fail there.
type frontPage struct {
	hasWorked bool
	// isUntried says that the route has served its first visitor, at another page. A probe follows.
	isUntried bool
	// mayBeBroken says that a visitor was served right after a failed probe. The next probe sets usual.
	mayBeBroken bool
	usual       ingress.Failure // how it fails while the route works
}

func (f frontPage) needsProbe() bool { return f.isUntried || f.mayBeBroken }

func (w *Watch) raiseDoubt() {
	if w.doubt.since.IsZero() {
		w.doubt.since = time.Now()
	}
}

func (w *Watch) noteVisit(v Visit, prints Fingerprints) {
	if !w.OfWrites {
		w.partial.note(v, prints, w.worked)
	}
	switch v.Outcome {
	case Served:
		w.noteSuccess(v, prints)
	case Unanswered:
		w.raiseDoubt()
		w.doubt.hasFailed = true
	case Failed:
		w.raiseDoubt()
		w.doubt.hasFailed = true
		if w.shouldHaveWorked(v, prints) {
			w.doubt.errors.extend()
		}
		if !w.OfWrites {
			w.extendStreaks(v, prints)
		}
	case Rejected:
		if w.unanswered == 0 && !w.doubt.hasFailed {
			w.doubt = doubt{}
		}
	}
}

func (w *Watch) extendStreaks(v Visit, prints Fingerprints) {
	isKnown := w.worked.hasCounted(prints.Exact, v.successesMin())
	hasWorked := isKnown || w.worked.hasCounted(prints.Habit(), 1)
	isRegular := w.worked.hasCounted(prints.Habit(), writesMin)
	isCredible := isKnown || v.IsTrusted
	if hasWorked || v.IsTrusted {
		w.streak.add(v, isCredible, isRegular)
	}
	if hasWorked && v.IsWrite() {
		w.writeStreak.add(v, isCredible, isRegular)
		w.writeStreak.failure.OnlyWrites = true
	}
}

// shouldHaveWorked tells a visitor's failed request from a scanner's. On a route that has served
// nobody yet, they look alike.
func (w *Watch) shouldHaveWorked(v Visit, prints Fingerprints) bool {
	if w.worked == nil || w.worked.has(prints.Target) {
		return true
	}
	return w.worked.has(prints.caller) && v.Request.URL.Path != w.Route.Path
}

// needsVisitors reports whether the result of a probe may be usual for the front page.
func (w *Watch) needsVisitors(probed ingress.Failure) bool {
	return isErrorAnswer(probed) && !w.front.hasWorked
}

func (w *Watch) noteSuccess(v Visit, prints Fingerprints) {
	if v.Request.Method == http.MethodGet && v.Request.RequestURI == w.Route.Path {
		w.front = frontPage{hasWorked: true}
	}
	dependsOnPage := isErrorAnswer(w.doubt.probed) || w.doubt.probed.Cause == ingress.CauseTimeout
	if dependsOnPage && !w.front.hasWorked {
		w.front.mayBeBroken = true
	}
	w.doubt = doubt{}
	w.streak = streak{}
	if v.IsWrite() {
		w.writeStreak = streak{}
	}
	if w.worked == nil {
		w.worked = new(fingerprintSet)
		w.front.isUntried = v.ProbesPage && !w.OfWrites && !w.front.hasWorked
	}
	w.worked.add(prints.Target)
	w.worked.add(prints.caller)
	w.worked.count(prints.Exact, v.successesMin())
	w.worked.count(prints.Habit(), v.successesMin())
}

func isErrorAnswer(f ingress.Failure) bool {
	return f.Cause == ingress.CauseStatus || f.Cause == ingress.CauseBadAnswer
}

// dueProbe reports whether to probe now, and the beginning of the doubt that the probe is to settle.
func (w *Watch) dueProbe() (since time.Time, isDue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since = w.doubt.since
	return since, w.front.needsProbe() || !since.IsZero() && time.Since(since) >= probeAfter
}

// noteProbe takes the result of a probe that was due, and returns how long the route has failed.
func (w *Watch) noteProbe(since time.Time, result ingress.Failure) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	isOutdated := !since.Equal(w.doubt.since) // a visitor was served meanwhile
	w.front.isUntried = false
	switch {
	case result.Cause == "":
		w.front = frontPage{hasWorked: true}
	case isOutdated:
	case w.front.mayBeBroken && (isErrorAnswer(result) || result.Cause == ingress.CauseTimeout):
		w.front = frontPage{usual: result}
	default:
		w.front.mayBeBroken = false
	}
	if isOutdated || since.IsZero() {
		return 0
	}
	if result.Cause == "" && w.doubt.probed.Cause != "" {
		w.partial.endTotalOutage()
	}
	failsOnlyProbes := w.needsVisitors(result) && !w.doubt.errors.isRecent()
	if result.Cause == "" || result == w.front.usual || failsOnlyProbes {
		w.doubt = doubt{}
		return 0
	}
	w.doubt.hasFailed = true
	// Each change of a reported cause is a write to the registry, so a cause stays for a while.
	mayChange := time.Since(since) < failingAfter || time.Since(w.doubt.probedAt) >= failingAfter
	if mayChange && result != w.doubt.probed {
		w.doubt.probed = result
		w.doubt.probedAt = time.Now()
	}
	return time.Since(since)
}

func (w *Watch) isIdle() bool {
	hasNoErrors := w.partial.isIdle() && w.streak.isOver() && w.writeStreak.isOver()
	return w.doubt.since.IsZero() && hasNoErrors && !w.front.needsProbe()
}

func (w *Watch) verdict() ingress.Failure {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := []ingress.Failure{w.verdictOfProbes(), w.streak.verdict(), w.writeStreak.verdict(), w.partial.verdict()}
	return slices.MaxFunc(all, func(a, b ingress.Failure) int { return a.Weight() - b.Weight() })
}

func (w *Watch) verdictOfProbes() ingress.Failure {
	probed := w.doubt.probed
	switch {
	case probed.Cause == "", time.Since(w.doubt.since) < failingAfter:
		return ingress.Failure{}
	case !w.needsVisitors(probed):
		return probed
	case !w.doubt.errors.isLong():
		return ingress.Failure{}
	case w.worked != nil: // it has served visitors, although no probe has ever passed
		return asDoubtful(probed)
	}
	return probed
}
