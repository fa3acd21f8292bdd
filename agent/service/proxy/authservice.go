package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/clusterd/clusterd/registry/ingress/authroute"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// newOutsideTransport is for authentication services that have no route.
func newOutsideTransport() *http.Transport {
	return &http.Transport{
		DialContext: (&net.Dialer{Timeout: headerTimeMax}).DialContext, TLSHandshakeTimeout: headerTimeMax,
		MaxIdleConnsPerHost: 64, IdleConnTimeout: idleTimeMax, MaxResponseHeaderBytes: 4 * headerBytesMax,
	}
}

// ask sends the request of x's guard to the authentication service. A routed service gets it as it
// gets any request, with balancing, waiting and retries. The context of out must end.
func (x *exchange) ask(out *http.Request) (*http.Response, error) {
	service, err := x.findService(x.p.routing.Load(), out.URL)
	if err != nil {
		return nil, err
	}
	if service.Host == "" {
		return x.p.outside.RoundTrip(out)
	}
	out.URL.Scheme, out.URL.Path = "http", cmp.Or(out.URL.Path, "/")
	question := &exchange{p: x.p, in: out, host: service.Host, begun: time.Now(), onBehalfOf: x}
	res, _, err := question.send(out)
	if err == nil {
		context.AfterFunc(out.Context(), question.flight.end)
	}
	return res, err
}

// findService returns the route that answers x's guard at an address; zero for an outside server.
func (x *exchange) findService(r *routing, address *url.URL) (route.Route, error) {
	table := authroute.Table(func(host route.Host) (paths []authroute.Path) {
		for _, t := range r.hosts[host] {
			paths = append(paths, authroute.Path{Path: t.path, NeedsCredentials: t.guard.NeedsCredentials(), Redirects: t.redirect != ""})
		}
		return paths
	})
	return table.Find(route.Route{Host: x.host, Path: x.target.path}, address.String())
}

// serviceRoute returns the route of an authentication service in r, which may be newer than the question.
func (x *exchange) serviceRoute(r *routing) (*target, error) {
	service, err := x.onBehalfOf.findService(r, x.in.URL)
	if err != nil {
		return nil, err
	}
	t, refused := match(r.routesOf(service.Host), x.in.URL)
	visitor := x.onBehalfOf.caller
	if refused != nil || !x.onBehalfOf.isProbe && !t.guard.Honors(visitor.known(), visitor.origin, nil) {
		return nil, fmt.Errorf("its route %s refuses the request", service)
	}
	x.target = t
	return t, nil
}
