package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

func (r *rig) ask(call rpc.Call[ingress.InstanceID, api.None], i ingress.Instance) <-chan error {
	return later(func() error { return rpc.Send(r.Context(), r.control, call, i.InstanceID) })
}

// wantPending checks that a call doesn't return by itself.
func (r *rig) wantPending(call rpc.Call[ingress.InstanceID, api.None], i ingress.Instance) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 300*time.Millisecond)
	defer cancel()
	if rpc.Send(ctx, r.control, call, i.InstanceID) == nil {
		r.Errorf("%s has returned", call.Path)
	}
}

func TestDrainWaitsForRequests(t *testing.T) {
	r := newRig(t)
	old, arrived, release := r.holding("old")
	r.shop(old)
	held := r.start("POST", "/hold", "body")
	receive(r, arrived)
	r.wantPending(ingress.WithdrawnCall, old)
	asked := r.ask(ingress.WithdrawnCall, old)
	r.shop(withdrawn(old), r.named("new"))
	r.check(receive(r, asked))
	r.want(receive(r, r.start("GET", "/", "")), "200 new /")
	r.wantPending(ingress.DrainedCall, old)

	successor := startRig(t)
	successor.retiring = []*api.Client{r.control}
	successor.shop(withdrawn(old))
	successor.wantPending(ingress.DrainedCall, old)

	release()
	r.check(receive(r, successor.ask(ingress.DrainedCall, old)))
	r.want(receive(r, held), "200 old /hold body")
}

func TestDrainGivesWayToWaitingRequests(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.starved = 10 * time.Millisecond })
	only, arrived, _ := r.holding("only")
	r.shop(only)
	r.start("GET", "/hold", "")
	receive(r, arrived)
	r.shop(withdrawn(only))
	r.wantPending(ingress.DrainedCall, only)
	waiting := r.start("GET", "/", "")
	r.check(receive(r, r.ask(ingress.DrainedCall, only)))
	r.shop(r.named("next"))
	r.want(receive(r, waiting), "200 next /")
}

func TestStreamsEndOnlyWithTheirInstance(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.grace = 10 * time.Millisecond })
	shop, blog := r.streaming(), r.named("blog")
	r.route(routes{"shop.test": {shop}, "blog.test": {blog}})
	ws, _ := r.webSocket()
	streams := []io.Reader{r.events(r.h1), r.events(r.h2)}
	r.route(routes{"shop.test": {shop}, "blog.test": {withdrawn(blog)}})
	r.check(receive(r, r.ask(ingress.DrainedCall, blog)))
	r.shop(withdrawn(shop)) // as after a failed health check
	r.want(echo(ws), "hello")
	r.check(receive(r, r.ask(ingress.DrainedCall, shop)))
	r.want(echo(ws), "closed")
	for _, stream := range streams {
		_, err := io.ReadAll(stream)
		r.check(err)
	}
}

func TestIdleConnectionsToAWithdrawnInstanceAreClosed(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.instanceIdle = time.Hour })
	var opened, closed atomic.Int32
	l := r.listen("127.0.0.1:0")
	go (&http.Server{Handler: says("shop"), ConnState: func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			opened.Add(1)
		case http.StateClosed:
			closed.Add(1)
		}
	}}).Serve(l)
	shop := instanceAt("shop", l.Addr())
	for n := range 3 {
		r.route(routes{"shop.test": {shop}, fmt.Sprint("other", n, ".test"): nil})
		r.want(receive(r, r.start("GET", "/", "")), "200 shop /")
	}
	r.want(fmt.Sprint(opened.Load(), closed.Load()), "1 0")
	r.shop(withdrawn(shop))
	r.until("the connection is closed", func() bool { return closed.Load() == 1 })
}

func TestShedLosesNoRequest(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.shed = timeout })
	shop, arrived, release := r.holding("shop")
	r.route(routes{"shop.test": {r.streaming()}, "app.test": {shop}})
	shed := func(address string) error {
		return rpc.Send(t.Context(), r.control, rpc.At(ingress.ShedCall, address), api.None{})
	}
	ws, _ := r.webSocket()
	r.check(shed("192.0.2.1"))
	r.want(echo(ws), "hello")

	idle := r.dial(r.secure, "GET / HTTP/1.1\r\nHost: app.test\r\n\r\n")
	r.want(answerOn(idle), "200 shop /")
	r.want(call(r.client(true), "GET", "https://app.test/", ""), "200 shop /")
	held := later(func() string { return call(r.h2, "POST", "https://app.test/hold", "") })
	receive(r, arrived)
	var callers sync.WaitGroup
	var stop atomic.Bool
	for _, client := range []*http.Client{r.h1, r.h1, r.h2} {
		callers.Go(func() {
			for tick := time.Tick(10 * time.Millisecond); !stop.Load(); <-tick {
				r.want(call(client, "POST", "https://app.test/", "body"), "200 shop / body")
			}
		})
	}
	done := later(func() error { return shed("127.0.0.1") })
	_, err := idle.Read(make([]byte, 1))
	release()
	r.want(receive(r, held), "200 shop /hold")
	r.check(receive(r, done))
	stop.Store(true)
	callers.Wait()
	r.want(fmt.Sprint(err, " ", echo(ws)), "EOF closed")
}

func TestRetiringProxyKeepsStreamsAndStoppingOneDoesNot(t *testing.T) {
	r := newRig(t)
	r.shop(r.streaming())
	ws, _ := r.webSocket()
	idle := r.dial(r.plain, "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n")
	answerOn(idle)
	for _, l := range r.listeners {
		l.Close()
	}
	retired := later(func() bool { r.p.Retire(t.Context()); return true })
	io.Copy(io.Discard, idle)
	r.want(echo(ws), "hello")
	r.p.Stop(t.Context())
	r.want(echo(ws), "closed")
	receive(r, retired)
}

func TestOlderAndUnchangedTablesChangeNothing(t *testing.T) {
	r := newRig(t)
	shop := r.named("shop")
	older := r.tableOf(routes{"shop.test": nil})
	r.shop(shop)
	before := r.p.routing.Load().hosts["shop.test"][0]
	r.tables <- older
	r.until("a newer table is served", func() bool {
		r.tables <- r.tableOf(routes{"shop.test": {shop}}) // one may go to the call that the proxy has ended
		return r.p.Status().Revision > older.Revision+1
	})
	if r.p.routing.Load().hosts["shop.test"][0] != before {
		t.Error("the route was made anew")
	}
}

func TestSavedTableIsServedAtTheStart(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	file := filepath.Join(dir, tableFile)
	inDir := func(p *Proxy) { p.StateDir = dir }
	r := newRig(t, inDir)
	r.revision = 1000
	r.shop(r.named("shop"))
	r.want(receive(r, r.start("GET", "/", "")), "200 shop /") // though it can't be saved
	r.check(os.Mkdir(dir, 0o700))
	r.until("the table is saved", func() bool { info, err := os.Stat(file); return err == nil && info.Mode() == 0o600 })

	again := startRig(t, inDir)
	again.until("it has routes", func() bool { return again.p.Status().Revision == r.revision })
	again.want(receive(again, again.start("GET", "/", "")), "200 shop /")
	status, err := rpc.Do(t.Context(), again.control, ingress.StatusCall, api.None{})
	if err != nil || status.Silent == 0 {
		t.Errorf("without a control machine, the status is %+v, %v", status, err)
	}
	elsewhere := again.tableOf(routes{"shop.test": nil})
	again.until("another cluster's table is served", func() bool {
		again.tables <- elsewhere
		return again.p.Status().Revision == elsewhere.Revision
	})

	damaged := startRig(t, func(p *Proxy) {
		r.check(os.WriteFile(filepath.Join(p.StateDir, tableFile), []byte(`{"hosts":[{"na`), 0o600))
	})
	damaged.shop(r.named("shop"))
	if got := receive(damaged, damaged.start("GET", "/", "")); !strings.HasPrefix(got, "200") {
		t.Errorf("after a damaged file: %s", got)
	}
}
