package proxy

import (
	"context"
	"net/http"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/registry/ingress"
)

// abandonedAfter is how long a client must have waited before its leaving says anything about the program.
const abandonedAfter = 900 * time.Millisecond

// countedAttempt is [exchange.attempt], and enters the result in the route's log of visits.
func (x *exchange) countedAttempt(ctx context.Context, out *http.Request) (*http.Response, bool, error) {
	if x.onBehalfOf != nil {
		return x.attempt(ctx, out)
	}
	t := x.target
	i := x.flight.to
	began := time.Now()
	var run visits.Run
	var hanging *time.Timer
	if start := i.trial.Load(); start != 0 {
		run = visits.Run{InstanceID: i.InstanceID, Start: start}
	}
	if t.change.ID != "" || run.Start != 0 { // the watch may end before a request that hangs does
		v := x.visit(nil)
		hanging = time.AfterFunc(x.p.limits.slow, func() { x.countSlow(t, run, v) })
	}
	res, unreached, err := x.attempt(ctx, out)
	if hanging != nil && !hanging.Stop() {
		return res, unreached, err
	}
	took := time.Since(began)
	v := x.visit(x.body.whole())
	switch {
	case took >= x.p.limits.slow, ctx.Err() != nil && took >= abandonedAfter:
		x.countSlow(t, run, v)
	case ctx.Err() != nil, err != nil && !unreached && !x.body.isRead(): // the client's doing, or may be
	case err != nil:
		t.visits.Add(run, v, visits.Failed)
	case ingress.IsServerError(res.StatusCode):
		t.visits.Add(run, v, visits.FailureOf(res.StatusCode))
	case res.StatusCode < http.StatusBadRequest:
		t.visits.Add(run, v, visits.Served)
	}
	return res, unreached, err
}

// countSlow leaves out a request that is still being uploaded.
func (x *exchange) countSlow(t *target, run visits.Run, v visits.Visit) {
	if x.body.isRead() {
		t.visits.Add(run, v, visits.Slow)
	}
}

func (x *exchange) visit(body []byte) visits.Visit {
	v := outage.Visit{Request: x.in, Body: body, Client: x.caller.client}
	prints := v.Fingerprints()
	return visits.Visit{
		Client: v.Subscriber(), IsWrite: v.IsWrite(), IsProbed: !v.IsWrite() && x.in.URL.Path == x.target.path,
		Target: prints.Target, Habit: prints.Habit(), Exact: prints.Exact,
	}
}
