package proxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
)

// TestFailingRoutes has all cases in one proxy, since the verdicts take 15 s of real time.
//
//test:slow it waits for real timeouts
func TestFailingRoutes(t *testing.T) {
	r := newRig(t)
	go r.p.WatchRoutes(t.Context())
	sound := r.named("sound")
	broken := r.answering("500 Broken")
	hangs := r.instance("hangs", func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() })
	fragile := r.instance("fragile", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != "/" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	r.options = options{
		"guarded.test": {Auth: sso},
		"orders.test":  {Confirm: true, Datasets: []ingress.Dataset{ordersIn(1)}},
	}
	all := routes{
		"auth.test": {broken}, "closes.test": {r.scripted(func(string, net.Conn) {})}, "empty.test": {},
		"fragile.test": {fragile}, "guarded.test": {sound}, "hangs.test": {hangs}, "orders.test": {sound},
		"refuses.test": {instanceAt("refuses", &net.TCPAddr{IP: net.IP{127, 0, 0, 1}})}, // nothing can have port 0
		"stopped.test": nil,
	}
	r.route(routes{"auth.test": {sound}, "closes.test": {sound}})
	r.want(call(r.h1, "GET", "https://auth.test/", ""), "200 sound /")
	r.want(call(r.h1, "GET", "https://closes.test/", ""), "200 sound /")
	r.route(all)
	r.want(call(r.h1, "POST", "https://fragile.test/order", ""), "500")
	for host := range all {
		go call(r.h1, "POST", "https://"+host+"/order", "")
	}
	r.untilAsked(1)
	r.want(call(r.h1, "GET", "https://orders.test/", ""), "200 sound /")
	want := []string{
		"auth.test status", "closes.test bad-answer", "empty.test no-instance", "guarded.test auth",
		"hangs.test timeout", "orders.test confirm", "refuses.test refused",
	}
	r.until("the routes fail", func() bool { return len(r.p.Status().Failing) >= len(want) })
	var got []string
	for _, f := range r.p.Status().Failing {
		got = append(got, fmt.Sprint(f.Route, " ", f.Cause))
	}
	r.want(strings.Join(got, ", "), strings.Join(want, ", "))

	r.route(routes{"auth.test": {sound}, "guarded.test": {sound}, "closes.test": nil})
	r.until("repaired, stopped and removed routes no longer fail", func() bool { return r.p.Status().Failing == nil })
}

func TestProbePassesSoundRoutes(t *testing.T) {
	r := newRig(t)
	var guardedRequests atomic.Int64
	onlyHTTP2 := &http.Server{Handler: says("grpc"), Protocols: new(http.Protocols)}
	onlyHTTP2.Protocols.SetUnencryptedHTTP2(true)
	l := r.listen("127.0.0.1:0")
	go onlyHTTP2.Serve(l)
	defer onlyHTTP2.Close()
	r.options = options{"guarded.test": {Auth: sso}, "auth.test": {Allow: loopback}}
	r.route(routes{
		"auth.test":      {r.answering("401 Unauthorized")},
		"guarded.test":   {r.counting(&guardedRequests)},
		"grpc.test":      {instanceAt("grpc", l.Addr())},
		"half.test":      {r.answering("500 Broken"), r.named("sound")},
		"*.tenants.test": {r.answering("500 No Such Tenant")},
	})
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for target := range r.p.routing.Load().targets {
		if failure := r.p.probeRoute(ctx, &target.allRequests); failure.Cause != "" {
			t.Errorf("%s: %+v", target.name, failure)
		}
	}
	if guardedRequests.Load() > 0 {
		t.Error("a probe has asked for a guarded page")
	}
}
