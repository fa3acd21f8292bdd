package proxy

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func TestTrafficCountsServerErrors(t *testing.T) {
	r := newRig(t)
	r.route(routes{
		"shop.test": {r.named("a")}, "shop.test/broken": {r.answering("500 Broken")},
		"shop.test/missing": {r.answering("404 Missing")}, "idle.test": {r.named("b")},
	})
	for _, path := range []string{"/", "/", "/broken", "/missing"} {
		call(r.h1, "GET", "https://shop.test"+path, "")
	}
	r.until("the requests are counted", func() bool {
		counted, err := rpc.Do(t.Context(), r.control, traffic.ProxyCall, api.None{})
		r.check(err)
		text := fmt.Sprint(len(counted.Routes))
		for _, name := range []string{"shop.test", "shop.test/broken", "shop.test/missing"} {
			text += fmt.Sprintf(" %d/%d", counted.Routes[name].Errors, counted.Routes[name].Requests)
		}
		return text == "3 0/2 1/1 0/1"
	})
}

// Each write is confirmed, and so is each probe, but later than the client waits.
//
//test:slow it waits for real timeouts
func TestWritersWhoGiveUpOnSlowConfirmations(t *testing.T) {
	slowPrimary := func(ctx context.Context, _ ingress.Dataset, call confirm.Call) (confirm.Result, error) {
		if !call.Check && !backoff.Sleep(ctx, 3*time.Second) {
			return "", ctx.Err()
		}
		return confirm.Replicated, nil
	}
	r := newRig(t, func(p *Proxy) { p.barriers = confirmwait.NewSet(slowPrimary) })
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { r.p.WatchRoutes(ctx) })
	r.confirming(r.named("a"), ordersIn(1))
	impatient := &http.Client{Transport: r.h1.Transport, Timeout: 2 * time.Second}
	running.Go(func() {
		for n := 0; backoff.Sleep(ctx, 100*time.Millisecond); n++ {
			call(r.h1, "GET", "https://shop.test/", "")
			call(impatient, "POST", "https://shop.test/order", fmt.Sprint(n))
		}
	})
	r.until("the route fails in part", func() bool {
		failing := r.p.Status().Failing
		return len(failing) == 1 && failing[0].Partial && failing[0].Cause == ingress.CauseConfirm && !failing[0].Doubtful
	})
	if counts := r.p.Traffic().Routes["shop.test"]; counts.Errors < 5 {
		t.Errorf("the clients that gave up are no errors: %+v", counts)
	}
}
