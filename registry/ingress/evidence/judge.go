package evidence

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

// How long a route may fail. Meanwhile its visitors get the other instances, if there are any.
const (
	// relapseMax is for a run that has shown that it can serve.
	relapseMax = 10 * time.Second
	// errorMax is for one that responds with 500 or a 4xx from its start.
	errorMax = 30 * time.Second
	// startMax is for one that may still be starting, or whose dependency may be.
	startMax = 90 * time.Second
	// migrationMax is for such a one with data. A rollback could stop its migration half-way.
	migrationMax = 10 * time.Minute
)

// How long a lack of evidence is waited out, before the result is not known.
const (
	unreachableMax = 20 * time.Second
	noProxyMax     = 30 * time.Second
	noControlMax   = 2 * time.Minute
)

// Outcome is the kind of a [Verdict]. A higher one decides among the routes of a unit.
type Outcome int

// The outcomes.
const (
	Passes  Outcome = iota
	Unknown         // nothing speaks against the version, and nothing shows that it works
	Waits           // the evidence may still come
	Fails
)

// Verdict is the result of one check.
type Verdict struct {
	Outcome     Outcome
	Why         string        // unless it Passes
	GracePeriod time.Duration // if it Fails: for how long that may go on
	// IsHeldBack says that the run should get no visitors yet, since the old version may be the better one.
	IsHeldBack bool
	// GoesOn asks for further checks, however long ago the run has passed.
	GoesOn bool
}

func (v Verdict) or(other Verdict) Verdict {
	isHeldBack := v.IsHeldBack || other.IsHeldBack
	isSooner := other.Outcome == v.Outcome && other.GracePeriod < v.GracePeriod
	if other.Outcome > v.Outcome || isSooner {
		v = other
	}
	v.IsHeldBack = isHeldBack
	return v
}

// Judge follows one run. Set the exported fields before its first use.
type Judge struct {
	Run      int64 // as in [Request]
	HasCheck bool  // a health check replaces the probes

	began      time.Time         // the first report
	hasWorked  bool              // all probes of a check have passed
	isSteady   bool              // those of the last check have
	series     map[string]series // by route
	wasLimited bool              // the last check has run into a rate limit
	isLimited  bool              // the next one too, so that further probes would only harm the visitors

	waited   time.Duration // for evidence, in all, so that each watch ends
	lastWait time.Time     // zero: the last check had its evidence

	isPassedOver  bool // by the last report, only the old version has had visitors
	needsVisitors bool

	round      int
	upstream   Upstream  // at the last report
	failsSince time.Time // for visitors; zero: it does not
	recounted  time.Time // when their failures were forgotten, to see whether they return; zero: never
}

// Stage is how far a watch is.
type Stage struct {
	IsLate   bool // less than half of it is left
	IsEnding bool // see [Request]
	IsLast   bool // the last check is as thorough as the first
}

// Request returns what to ask for.
func (j *Judge) Request(at Stage) Request {
	j.needsVisitors = j.needsVisitors || at.IsLate && j.isPassedOver
	r := Request{
		Run: j.Run, Round: j.round, Probes: ProbesMany, IsEnding: at.IsEnding && j.isSteady, NeedsVisitors: j.needsVisitors,
	}
	switch {
	case j.HasCheck, j.isLimited:
		r.Probes = 0
	case j.isSteady && !at.IsLast:
		r.Probes = ProbesFew
	}
	return r
}

// Unanswered is [Judge.Next] for a request that got no report.
func (j *Judge) Unanswered(err error, now time.Time) Verdict {
	return j.await(fmt.Sprintf("no control machine reports on its routes: %v", err), noControlMax, true, now)
}

// Next judges the report that the latest request has got.
func (j *Judge) Next(r Report, now time.Time) (v Verdict) {
	j.began = cmp.Or(j.began, now)
	switch {
	case r.IsUnneeded:
		return Verdict{}
	case r.IsUnreachable && !r.IsUpdate:
		return Verdict{Outcome: Fails, Why: r.Missing, GracePeriod: unreachableMax}
	case r.IsUnreachable: // its machine is the cause, so the previous version would be no better
		return j.await(r.Missing, unreachableMax, true, now)
	case r.Missing != "":
		return j.await(r.Missing, noProxyMax, true, now)
	}
	staysLimited := j.wasLimited && slices.ContainsFunc(r.Routes, Route.isRefusedForNow)
	j.isLimited = j.isLimited || j.hasWorked && staysLimited
	j.wasLimited = slices.ContainsFunc(r.Routes, func(route Route) bool { return route.New.Limited > 0 })
	j.isPassedOver = slices.ContainsFunc(r.Routes, func(route Route) bool { return route.Visits.areAllOld() })
	for _, route := range r.Routes {
		if j.isLimited {
			break
		}
		v = v.or(j.judgeProbes(r, j.pool(route, r.Strictness), now))
	}
	j.isSteady = v.Outcome == Passes
	j.hasWorked = j.hasWorked || j.isSteady
	if v.Outcome == Passes || v.Outcome == Fails {
		j.lastWait = time.Time{}
	}
	v = v.or(j.judgeVisits(r, v, now))
	v.GoesOn = r.IsUnchanged
	return v
}

// await waits for a time, and then gives up on knowing.
func (j *Judge) await(why string, limit time.Duration, isHeldBack bool, now time.Time) Verdict {
	j.waited += now.Sub(cmp.Or(j.lastWait, now))
	j.lastWait = now
	if j.waited < limit {
		return Verdict{Outcome: Waits, Why: why, IsHeldBack: isHeldBack}
	}
	return Verdict{Outcome: Unknown, Why: why}
}

func (j *Judge) judgeProbes(r Report, route Route, now time.Time) Verdict {
	result, what := route.compareProbes(r.Strictness)
	if result == shared && r.Upstream.Changed != "" {
		result = regressed
	}
	oldWorks := route.Old.Total() > 0 && !route.Old.DiffersFrom(route.Before)
	wasBroken := r.IsUnchanged && route.Before.failsAlways() // the release is not about this route
	switch {
	case r.IsUpdate && route.needsMissedBefore(r.Strictness): // an old instance may be about to start again
		what = route.Name + " " + route.New.describeFailure(Tally{})
		return j.await(what+", and the ingress has missed how the previous version responded", startMax, true, now)
	case result == works, result == limited && j.hasWorked, result == uncompared && wasBroken:
		return Verdict{}
	case result == doubtful:
		return j.await(what, errorMax, true, now)
	case result == limited && route.Before.Limited > 0:
		return j.await(what, startMax, true, now)
	case result == limited: // the probes of the old version may have used up a minute's requests
		return Verdict{Outcome: Fails, Why: what, GracePeriod: startMax, IsHeldBack: true}
	case result == uncompared && !route.New.mayBeStarting():
		return Verdict{Outcome: Unknown, Why: what}
	case result == uncompared:
		return j.await(what, startMax, false, now)
	case r.Upstream.Down != "" && !oldWorks:
		return j.await(fmt.Sprintf("%s, while %s is down", what, r.Upstream.Down), startMax, true, now)
	case result == shared:
		return j.await(what, errorMax, true, now)
	}
	v := Verdict{Outcome: Fails, Why: what, GracePeriod: j.gracePeriod(r, route.New), IsHeldBack: true}
	if r.changesOthers() && !oldWorks {
		v.Why = r.blame(what)
		v.GracePeriod = max(v.GracePeriod, startMax)
	}
	if r.Upstream.Down != "" { // only the new version may need it
		v.GracePeriod = max(v.GracePeriod, startMax)
	}
	if result == regressed && route.New.Failed == 0 {
		v.Why += " (if that is intended, apply with --allow-status-change)"
	}
	if route.New.isSilent() && route.New.Failure.Cause == ingress.CauseTimeout && !route.IsTCP {
		v.Why += " (if that page is so slow, name another in HealthCheck=)"
	}
	return v
}

// changesOthers says that the release has restarted a service which the unit may call.
func (r Report) changesOthers() bool { return r.Upstream.Changed != "" || r.IsUnchanged }

func (r Report) blame(what string) string {
	return fmt.Sprintf("%s; the release has changed %s", what, cmp.Or(r.Upstream.Changed, "other services"))
}

// gracePeriod is how long the probes of a route may fail in this way.
func (j *Judge) gracePeriod(r Report, got Responses) time.Duration {
	failsOnlySome := got.OK > 0
	isUp := j.hasWorked || failsOnlySome
	switch {
	case isUp:
		return relapseMax
	case got.mayBeStarting():
		return r.startMax()
	}
	return errorMax
}

func (r Report) startMax() time.Duration {
	if r.HasData && !r.IsUnchanged {
		return migrationMax
	}
	return startMax
}

// judgeVisits leaves the verdict to probes that fail: the visitors' failures then have the same cause, and
// must not count after its end. Neither must those during a restart of a dependency.
func (j *Judge) judgeVisits(r Report, probes Verdict, now time.Time) Verdict {
	hasRestarted := j.upstream.LastStart != 0 && j.upstream.LastStart != r.Upstream.LastStart
	isBack := j.upstream.Down != "" && r.Upstream.Down == ""
	j.upstream = r.Upstream
	if probes.Outcome >= Waits || hasRestarted || isBack {
		j.recount()
		return Verdict{}
	}
	var worst finding
	for _, route := range r.Routes {
		worst = worst.or(route.compareVisits(r.Upstream.Changed != ""))
	}
	mayBeShared := r.Upstream.Down != "" || probes.Outcome == Unknown
	isExcused := r.Strictness == AnyResponse || mayBeShared && !worst.oldWorks
	if worst.result == served || isExcused {
		j.failsSince = time.Time{}
		if now.Sub(j.recounted) < relapseMax {
			return Verdict{Outcome: Waits, Why: "its visitors' requests have failed lately"}
		}
		return Verdict{}
	}
	j.failsSince = cmp.Or(j.failsSince, now)
	lasted := now.Sub(j.failsSince)
	switch {
	case worst.mayBeStarting && !r.IsUnchanged && now.Sub(j.began) < r.startMax():
		// Its other paths may take longer than the probed one. It gets further chances, less and less often.
		if lasted >= max(relapseMax, j.failsSince.Sub(j.began)) {
			j.recount()
			j.recounted = now
		}
		return Verdict{Outcome: Fails, Why: worst.what, GracePeriod: r.startMax()}
	case worst.result == suspected && lasted < relapseMax:
		// A failed check sends the client to the old version, which shows whether its requests are the cause.
		return Verdict{Outcome: Fails, Why: worst.what, GracePeriod: startMax}
	case worst.result == suspected:
		return Verdict{Outcome: Unknown, Why: worst.what + "; all failures are of one client"}
	case worst.oldWorks || !r.changesOthers():
		return Verdict{Outcome: Fails, Why: worst.what, GracePeriod: relapseMax}
	case !j.recounted.IsZero():
		return Verdict{Outcome: Fails, Why: r.blame(worst.what), GracePeriod: relapseMax}
	case lasted >= errorMax: // the restart of the other service may have caused them all
		j.recount()
		j.recounted = now
	}
	return Verdict{Outcome: Fails, Why: r.blame(worst.what), GracePeriod: startMax}
}

func (j *Judge) recount() {
	j.round++
	j.failsSince = time.Time{}
}
