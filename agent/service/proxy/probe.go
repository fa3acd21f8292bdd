package proxy

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	// probeAgent names probes in a program's log.
	probeAgent = "clusterd/probe"
	// probedMax is how many instances one probe asks.
	probedMax = 3
)

// WatchRoutes finds the failing routes for [Proxy.Status], until ctx ends.
func (p *Proxy) WatchRoutes(ctx context.Context) { p.outages.Run(ctx) }

// probeRoute is an [outage.Probe].
func (p *Proxy) probeRoute(ctx context.Context, w *outage.Watch) ingress.Failure {
	targets := p.routing.Load().hosts[w.Route.Host]
	found := slices.IndexFunc(targets, func(t *target) bool { return w == &t.allRequests || w == &t.writes })
	if found < 0 {
		return ingress.Failure{}
	}
	t := targets[found]
	switch {
	case t.stopped, t.redirect != "":
		return ingress.Failure{}
	case w.OfWrites:
		return p.probeConfirmation(ctx, t)
	}
	if t.isTCP() {
		return p.blameOldRoutes(probeInstances(ctx, t.ready, (*instance).tryConnection))
	}
	in := probeRequest(ctx, w.Route)
	if t.guard.HasAuth() {
		x := &exchange{p: p, in: in, host: route.Host(in.Host), target: t, isProbe: true}
		if !t.guard.ServiceDecides(accessrule.Request{In: in, Host: x.host}, x.ask) {
			return ingress.Failure{Cause: ingress.CauseAuth}
		}
	}
	if !t.probesPage() {
		in.Method = http.MethodOptions
		in.URL.Path = "*"
	}
	return p.blameOldRoutes(probeInstances(ctx, t.ready, func(i *instance, ctx context.Context) ingress.Failure {
		return i.tryRequest(in.Clone(ctx))
	}))
}

// blameOldRoutes corrects the cause of a failure that a newer table may end.
func (p *Proxy) blameOldRoutes(failure ingress.Failure) ingress.Failure {
	if lost := p.lostAt.Load(); lost != nil && time.Since(*lost) > ingress.SilenceMax {
		switch failure.Cause {
		case ingress.CauseNoInstance, ingress.CauseRefused, ingress.CauseUnreachable:
			failure.Cause = ingress.CauseOldRoutes
		}
	}
	return failure
}

// probesPage is false for a guarded route, since a stranger can cause a probe, and for a wildcard,
// which has no page that is known to exist. With confirm-get=, asking for the page may change data.
func (t *target) probesPage() bool {
	return !t.isGuarded() && !t.confirmGet && !t.allRequests.Route.Host.IsWildcard()
}

// probeRequest asks for a route's own path, as a new visitor does.
func probeRequest(ctx context.Context, r route.Route) *http.Request {
	host := strings.Replace(string(r.Host), "*", "probe", 1)
	in := &http.Request{
		Method: http.MethodGet, URL: &url.URL{Scheme: "http", Host: host, Path: r.Path}, Host: host,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{"User-Agent": {probeAgent}, "Accept": {"*/*"}},
	}
	caller{peer: netip.IPv4Unspecified(), https: true}.setHeaders(in.Header, in)
	return in.WithContext(ctx)
}

func (p *Proxy) probeConfirmation(ctx context.Context, t *target) ingress.Failure {
	if t.confirm == nil {
		return ingress.Failure{}
	}
	ticket := p.barriers.Open()
	defer ticket.Close()
	if ticket.AwaitNote(ctx, t.name) != nil || ticket.Wait(ctx, p.limits.confirm) != nil {
		return ingress.Failure{Cause: ingress.CauseConfirm}
	}
	return ingress.Failure{}
}

// probeInstances asks some instances side by side, and passes if one of them does.
func probeInstances(
	ctx context.Context, ready []*instance, try func(*instance, context.Context) ingress.Failure,
) ingress.Failure {
	if len(ready) == 0 {
		return ingress.Failure{Cause: ingress.CauseNoInstance}
	}
	// Visitors get only the instances that take connections, if there are any.
	if usable := slices.DeleteFunc(slices.Clone(ready), (*instance).isAvoided); len(usable) > 0 {
		ready = usable
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]ingress.Failure, min(len(ready), probedMax))
	first := rand.IntN(len(ready) - len(results) + 1)
	var asking sync.WaitGroup
	for n := range results {
		asking.Go(func() {
			results[n] = try(ready[first+n], ctx)
			if results[n].Cause == "" {
				cancel()
			}
		})
	}
	asking.Wait()
	if slices.Contains(results, ingress.Failure{}) {
		return ingress.Failure{}
	}
	return results[0]
}

func (i *instance) isAvoided() bool { return i.avoided.Load() }

// tryConnection is the probe of a TCP route, whose protocol is not known.
func (i *instance) tryConnection(ctx context.Context) ingress.Failure {
	conn, err := i.dial(ctx, "", "")
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return ingress.Failure{Cause: ingress.CauseRefused}
	case err != nil:
		return ingress.Failure{Cause: ingress.CauseUnreachable}
	}
	conn.Close()
	return ingress.Failure{}
}

// tryRequest is the probe of a route that may be down.
func (i *instance) tryRequest(out *http.Request) ingress.Failure {
	status, cause := i.sendProbe(out)
	if out.Method == http.MethodGet && ingress.IsServerError(status) {
		return ingress.Failure{Cause: ingress.CauseStatus, Status: status}
	}
	return ingress.Failure{Cause: cause}
}

// sendProbe returns the status of the response, or why there is none. A probe is no flight, so no drain
// waits for it.
func (i *instance) sendProbe(out *http.Request) (status int, cause ingress.Cause) {
	if i.https {
		out.URL.Scheme = "https"
	}
	http1, http2 := i.newTransports()
	status, cause = probeBy(http1, out)
	if cause != ingress.CauseBadAnswer {
		return status, cause
	}
	if status, cause := probeBy(http2, out); cause == "" { // it speaks only gRPC
		return status, ""
	}
	return 0, cause
}

const (
	// probedBodyMax is how much of a page is read.
	probedBodyMax = 1 << 20
	// streamWait is for how long a page of unknown length is read, since it may never end.
	streamWait = 200 * time.Millisecond
)

func probeBy(transport *http.Transport, out *http.Request) (status int, cause ingress.Cause) {
	transport.DisableKeepAlives = true
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithCancel(out.Context())
	defer cancel()
	res, err := transport.RoundTrip(out.WithContext(ctx))
	if err == nil {
		err = readPage(res, cancel)
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return 0, ingress.CauseRefused
	case errors.Is(err, errDial):
		return 0, ingress.CauseUnreachable
	case errors.Is(err, context.DeadlineExceeded):
		return 0, ingress.CauseTimeout
	case err != nil:
		return 0, ingress.CauseBadAnswer
	}
	return res.StatusCode, ""
}

// readPage finds a page that stalls or breaks off.
func readPage(res *http.Response, cancel context.CancelFunc) error {
	defer res.Body.Close()
	if res.StatusCode >= http.StatusBadRequest || res.ContentLength > probedBodyMax {
		return nil
	}
	if res.ContentLength < 0 {
		defer time.AfterFunc(streamWait, cancel).Stop()
	}
	if _, err := io.Copy(io.Discard, io.LimitReader(res.Body, probedBodyMax)); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
