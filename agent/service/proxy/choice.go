package proxy

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/affinity"
	"github.com/clusterd/clusterd/registry/ingress"
)

// otherVersionMax bounds how long a version that hangs delays the 404 of a version that works.
const otherVersionMax = 2 * time.Second

// busyFrom is the number of requests under way from which an instance takes only its share of visitors.
const busyFrom = 16

// takesMore says that an instance may get more than its share of visitors. One that is still watched does not,
// unless it has had none, or for reads at the very end: the scripts of a page must come from a version that stays.
func (x *exchange) takesMore(i *instance) bool {
	isExcepted := i.needsVisitors.Load() || i.isEnding.Load() && affinity.OnlyReads(x.in)
	isTrusted := !i.isUnproven.Load() || isExcepted
	return isTrusted && i.busy.Load() < busyFrom
}

// choose returns the instance for the next attempt; nil if none can be reached.
func (x *exchange) choose(t *target) *instance {
	if t.affinity != nil && x.onBehalfOf == nil {
		isUsable := func(i *instance) bool { return i != x.failed && !i.avoided.Load() }
		if i := t.leastBusy(t.affinity.Choose(x.in, x.caller.client, isUsable, x.takesMore), x.last); i != nil {
			return i
		}
	}
	return t.leastBusy(t.ready, x.last)
}

// keepAffinity completes an answer on a route with affinity. It returns the answer for the client,
// with the context of its flight.
func (x *exchange) keepAffinity(
	ctx context.Context, out *http.Request, res *http.Response,
) (*http.Response, context.Context) {
	hasFailed := ingress.IsServerError(res.StatusCode) && x.last.trial.Load() != 0
	isRepeatable := affinity.OnlyReads(x.in) && x.mayRepeat(x.in.Method)
	if isMissing := affinity.IsMissing(x.in, res); isMissing || hasFailed && isRepeatable {
		if found, foundCtx := x.askOtherVersion(out, isMissing); found != nil {
			res.Body.Close()
			return found, foundCtx
		}
	}
	cookie, isPersonal := x.target.affinity.Cookie(x.in, x.last)
	if cookie != "" {
		res.Header.Add("Set-Cookie", cookie)
	}
	if isPersonal {
		keepFromSharedCaches(res.Header)
	}
	return res, ctx
}

// askOtherVersion looks for a file that the visitor's version lacks: its page may be from a cache, another
// host or another tab. Without isMissing, it repeats a read that a watched version has failed. If the other
// version does better, its flight replaces the first one. Otherwise the result is nil.
func (x *exchange) askOtherVersion(out *http.Request, isMissing bool) (*http.Response, context.Context) {
	first := x.flight
	others := x.target.affinity.OtherVersions(x.last)
	for deadline := time.Now().Add(otherVersionMax); time.Now().Before(deadline); {
		other := x.target.leastBusy(others, nil)
		if other == nil {
			break
		}
		res, ctx := x.askOnce(other, out, deadline)
		if res == nil { // the update may just have withdrawn it
			others = slices.DeleteFunc(others, func(i *instance) bool { return i == other })
			continue
		}
		if !isMissing && !ingress.IsServerError(res.StatusCode) {
			first.end()
			x.last = other
			return res, ctx
		}
		if hasFile(x.in, res) {
			first.end()
			x.last = other
			if res.Header["Set-Cookie"] != nil { // many caches know a personal answer only by its cookie
				keepFromSharedCaches(res.Header)
			}
			res.Header.Del("Set-Cookie") // the visitor's session is with the first instance
			return res, ctx
		}
		res.Body.Close()
		x.flight.end()
		break
	}
	x.flight = first
	return nil, nil
}

// askOnce overwrites x.flight with a flight to an instance. Without an answer, that flight has ended.
func (x *exchange) askOnce(i *instance, out *http.Request, deadline time.Time) (*http.Response, context.Context) {
	ctx, cancel := context.WithCancelCause(out.Context())
	x.flight = i.begin(x, x.grpc, cancel)
	if x.flight == nil {
		cancel(nil)
		return nil, nil
	}
	if x.mustEnd(x.p.routing.Load()) { // enforceGuards may have missed this flight
		cancel(guardChanged)
	}
	timeout := time.AfterFunc(time.Until(deadline), func() { cancel(context.DeadlineExceeded) })
	res, _, err := x.countedAttempt(ctx, out)
	if timeout.Stop() && err == nil {
		return res, ctx
	}
	if err == nil {
		res.Body.Close()
	}
	x.flight.end()
	return nil, nil
}

func hasFile(in *http.Request, res *http.Response) bool {
	succeeded := res.StatusCode/100 == 2 || res.StatusCode == http.StatusNotModified
	return succeeded && !affinity.IsMissing(in, res)
}
