package evidence

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/clusterd/clusterd/registry/ingress"
)

// Responses are the results of some probes.
type Responses struct {
	OK       int `json:"ok,omitempty"`       // 2xx and 3xx, or accepted connections
	Rejected int `json:"rejected,omitempty"` // 4xx
	Failed   int `json:"failed,omitempty"`   // 5xx, or no response
	Limited  int `json:"limited,omitempty"`  // by a rate limit, which they may have used up

	Status    int             `json:"status,omitempty"`    // of the last that was OK
	Rejection int             `json:"rejection,omitempty"` // of the last that was Rejected
	Failure   ingress.Failure `json:"failure,omitzero"`    // of the last that has Failed
}

// Count adds a probe that got a status, or else has failed for a cause.
func (r *Responses) Count(status int, cause ingress.Cause) {
	switch {
	case cause != "":
		r.Failed++
		r.Failure = ingress.Failure{Cause: cause}
	case status == http.StatusTooManyRequests:
		r.Limited++
	case ingress.IsServerError(status):
		r.Failed++
		r.Failure = ingress.Failure{Cause: ingress.CauseStatus, Status: status}
	case status >= http.StatusBadRequest:
		r.Rejected++
		r.Rejection = status
	default:
		r.OK++
		r.Status = status
	}
}

// limitedAfter is how many 503 in a row, after other responses, are taken for a rate limit, as nginx sends them.
const limitedAfter = 3

// Burst counts the results of probes until next has none, or until they have run into a rate limit.
func Burst(next func(soFar Responses) (status int, cause ingress.Cause, ok bool)) Responses {
	var got, unlimited Responses
	for got.Limited == 0 {
		status, cause, ok := next(got)
		if !ok {
			break
		}
		got.Count(status, cause)
		switch {
		case status != http.StatusServiceUnavailable:
			unlimited = got
		case unlimited.Total() > unlimited.Failed && got.Failed-unlimited.Failed == limitedAfter:
			unlimited.Limited = limitedAfter
			return unlimited
		}
	}
	return got
}

// Total is the number of probes that count.
func (r Responses) Total() int { return r.OK + r.Rejected + r.Failed }

// DiffersFrom says that a probe has failed, or was rejected although the old version had served it.
func (r Responses) DiffersFrom(before Responses) bool {
	return r.tally(before.mostlyServes()).Failed > 0
}

// Work says that most probes have got a 2xx or 3xx.
func (r Responses) Work() bool { return 2*r.OK > r.Total() }

// FindNobody says that the probed instances were gone.
func (r Responses) FindNobody() bool {
	isGone := r.Failure.Cause == ingress.CauseRefused || r.Failure.Cause == ingress.CauseUnreachable
	return r.failsAlways() && isGone
}

func (r Responses) mostlyServes() bool { return r.OK > r.Rejected }

func (r *Responses) merge(other Responses) {
	r.OK += other.OK
	r.Rejected += other.Rejected
	r.Failed += other.Failed
	r.Limited += other.Limited
	r.Status = cmp.Or(r.Status, other.Status)
	r.Rejection = cmp.Or(r.Rejection, other.Rejection)
	r.Failure = cmp.Or(r.Failure, other.Failure)
}

func (r Responses) tally(countsRejections bool) Tally {
	t := Tally{Total: r.Total(), Failed: r.Failed}
	if countsRejections {
		t.Failed += r.Rejected
	}
	return t
}

func (r Responses) failsAlways() bool { return r.Failed > 0 && r.Failed == r.Total() }

// isSilent says that no probe got a response.
func (r Responses) isSilent() bool {
	return r.failsAlways() && r.Failure.Cause != ingress.CauseStatus
}

// mayBeStarting says that the failures are those of a program that is not ready yet, or of a proxy before it.
func (r Responses) mayBeStarting() bool {
	return r.Failed > r.Rejected && r.Failure.Status != http.StatusInternalServerError
}

// describeFailure completes a sentence whose subject is the route.
func (r Responses) describeFailure(t Tally) string {
	what := fmt.Sprint("responds with ", cmp.Or(r.Failure.Status, r.Rejection, http.StatusTooManyRequests))
	switch r.Failure.Cause {
	case ingress.CauseTimeout:
		what = fmt.Sprintf("does not respond within %v", ProbeTimeout)
	case ingress.CauseRefused:
		what = "refuses connections"
	case ingress.CauseUnreachable:
		what = "can't be reached from the ingress"
	case ingress.CauseBadAnswer:
		what = "gives no valid HTTP response"
	}
	if t.Failed < t.Total {
		what += fmt.Sprintf(" for %d of %d probes", t.Failed, t.Total)
	}
	return what
}

// probed is what the probes of one route show.
type probed int

const (
	works      probed = iota
	doubtful          // some probes fail, but they are too few to tell
	limited           // all get 429
	uncompared        // it fails, but there is no earlier response, or that has failed too
	shared            // it fails, and so does the old version by now
	silent            // it has to respond at least, and does not
	regressed
)

// isRefusedForNow says that all probes of the watched run have got 429 or 503.
func (r Route) isRefusedForNow() bool {
	isUnavailable := r.New.failsAlways() && r.New.Failure.Status == http.StatusServiceUnavailable
	return isUnavailable || r.New.Total() == 0 && r.New.Limited > 0
}

func (r Route) countsRejections(strictness Strictness) bool {
	return strictness == Strict && r.Before.mostlyServes()
}

// needsMissedBefore says that the watched run responds in a way that only the old version's responses can judge.
func (r Route) needsMissedBefore(strictness Strictness) bool {
	isMissed := r.MissedBefore && r.Before.Total() == 0
	isLimited := r.New.Total() == 0 && r.New.Limited > 0
	isInQuestion := isLimited || r.New.tally(strictness == Strict).exceeds(Tally{}) && !r.New.isSilent()
	return isMissed && isInQuestion && strictness != AnyResponse
}

// compareProbes also returns how the watched run fails.
func (r Route) compareProbes(strictness Strictness) (probed, string) {
	countsRejections := r.countsRejections(strictness)
	is := r.New.tally(countsRejections)
	was := r.Before.tally(countsRejections)
	isCompared := was.Total > 0 && !was.MostlyFails()
	if !isCompared || was.Failed == 0 { // a slow page has got fewer probes
		was = Tally{Total: ProbesBefore}
	}
	failsAlways := is.Failed > 0 && is.Failed == is.Total // a slow page leaves no time for more probes
	isWorse := failsAlways || is.isWorse(was, repeated)
	isLimited := is.Total == 0 && r.New.Limited > 0
	isJudged := isCompared && strictness != AnyResponse
	what := r.Name + " " + r.New.describeFailure(is)
	switch {
	case isLimited && isJudged:
		return limited, fmt.Sprint(r.Name, " responds with ", http.StatusTooManyRequests)
	case !isWorse && is.exceeds(was) && isJudged:
		return doubtful, what
	case !isWorse:
		return works, ""
	case r.IsTCP, r.New.isSilent() && r.Before.Total() == 0:
		return silent, what
	case strictness == AnyResponse && !r.New.isSilent():
		return works, ""
	case !isCompared && r.Before.Total() > 0:
		return uncompared, what + ", and the previous version failed too"
	case !isCompared:
		return uncompared, what
	case is.isSharedBy(r.Old.tally(countsRejections)):
		return shared, what + ", and the previous version fails too by now"
	}
	return regressed, fmt.Sprintf("%s, but responded with %d before", what, cmp.Or(r.Before.Status, r.Before.Rejection))
}
