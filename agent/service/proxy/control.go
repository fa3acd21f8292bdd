package proxy

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/clients"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Control answers the calls on the control socket. retiring returns the earlier processes that
// still finish requests; a call that waits also waits for them.
func (p *Proxy) Control(retiring func() []*api.Client) *http.ServeMux {
	mux := http.NewServeMux()
	handle := func(s api.Spec, h http.HandlerFunc) { mux.Handle(s.Method+" "+api.PathPrefix+s.Path, h) }
	everywhere := func(w http.ResponseWriter, here func() bool, there func(*api.Client) error) {
		var others sync.WaitGroup
		for _, other := range retiring() {
			others.Go(func() {
				defer other.Close()
				_ = there(other) // a process that has exited has no requests
			})
		}
		done := here()
		if others.Wait(); !done {
			http.Error(w, "withdraw the instance: this machine's routes still list it as ready", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
	waitFor := func(call rpc.Call[ingress.InstanceID, api.None], wait func(context.Context, ingress.InstanceID) bool) {
		handle(api.Spec(call), func(w http.ResponseWriter, r *http.Request) {
			var c ingress.InstanceID
			if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
				http.Error(w, "read the request: "+err.Error(), http.StatusBadRequest)
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), p.limits.drain)
			defer cancel()
			everywhere(w, func() bool { return wait(ctx, c) }, func(other *api.Client) error {
				return rpc.Send(ctx, other, call, c)
			})
		})
	}
	waitFor(ingress.WithdrawnCall, p.withdrawn)
	waitFor(ingress.DrainedCall, p.drained)
	handle(api.Spec(ingress.ShedCall), func(w http.ResponseWriter, r *http.Request) {
		address, err := netip.ParseAddr(r.PathValue("address"))
		if err != nil {
			http.Error(w, "read the address: "+err.Error(), http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), p.limits.shed)
		defer cancel()
		here := func() bool {
			p.endClients(ctx, address.Unmap(), clients.CutStreams)
			return true
		}
		everywhere(w, here, func(other *api.Client) error {
			return rpc.Send(ctx, other, rpc.At(ingress.ShedCall, address.String()), api.None{})
		})
	})
	handle(api.Spec(evidence.ProxyCall), func(w http.ResponseWriter, r *http.Request) {
		var q evidence.Query
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			http.Error(w, "read the request: "+err.Error(), http.StatusBadRequest)
			return
		}
		writeJSON(w, p.Evidence(r.Context(), q))
	})
	handle(api.Spec(ingress.StatusCall), func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, p.Status()) })
	handle(api.Spec(traffic.ProxyCall), func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, p.Traffic()) })
	handle(api.Spec(ingress.MetricsCall), func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		p.writeMetrics(w)
	})
	return mux
}

func writeJSON[T evidence.Findings | ingress.Status | traffic.Counted](w http.ResponseWriter, answer T) {
	w.Header().Set("Content-Type", api.MediaJSON)
	json.NewEncoder(w).Encode(answer)
}

// Status is the answer to [ingress.StatusCall].
func (p *Proxy) Status() ingress.Status {
	s := ingress.Status{Problems: p.Certificates.Problems(), Failing: p.outages.Failing()}
	if table := p.routing.Load().table; table != nil {
		s.Revision, s.Guards = table.Revision, table.AccessRuleSum()
	}
	s.TCP = p.ports.State()
	s.Failing = append(s.Failing, p.ports.Failing()...)
	slices.SortStableFunc(s.Failing, func(a, b ingress.RouteFailure) int { return strings.Compare(a.Route, b.Route) })
	file := p.saved.Load()
	s.Unsaved, s.SavedIsStale = file.problem, file.lacks(s.Guards)
	if lost := p.lostAt.Load(); lost != nil {
		s.Silent = time.Since(*lost)
	}
	return s
}

// withdrawn waits for a table in which the copy is not ready, and reports whether one came.
func (p *Proxy) withdrawn(ctx context.Context, c ingress.InstanceID) bool {
	for {
		changed, ready := *p.changed.Load(), false
		for key, i := range p.routing.Load().instances {
			ready = ready || key.InstanceID == c && i.isReady()
		}
		if !ready {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// drained is withdrawn, and then waits for the copy's requests until ctx ends. It stops waiting if
// that keeps new requests from being served: the next instance may start only after this one.
func (p *Proxy) drained(ctx context.Context, c ingress.InstanceID) bool {
	if !p.withdrawn(ctx, c) {
		return false
	}
	var instances []*instance
	var routes []*counters
	for t := range p.routing.Load().targets {
		for _, i := range t.all {
			if i.InstanceID == c {
				instances, routes = append(instances, i), append(routes, t.counters)
			}
		}
	}
	awaitBaselines(ctx, routes)
	for begun := time.Now(); ; {
		flights, graceOver := 0, time.Since(begun) >= p.limits.grace
		for _, i := range instances {
			if !i.isReady() { // its stop may have been called off
				flights += i.cancel(errStreamEnded, func(f *flight) bool {
					return graceOver && (f.stream || f.of.isIdle(p.limits.grace))
				})
			}
		}
		starved := slices.ContainsFunc(routes, func(r *counters) bool {
			if r.waiting.Load() == 0 {
				return false
			}
			// A request that found its instance before the withdrawal may clear the time afterwards.
			r.starvedAt.CompareAndSwap(nil, new(time.Now()))
			since := r.starvedAt.Load()
			return since != nil && time.Since(*since) >= p.limits.starved
		})
		if flights == 0 || starved || !backoff.Sleep(ctx, 10*time.Millisecond) {
			return true
		}
	}
}
