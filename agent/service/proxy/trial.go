package proxy

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

// The proxy gathers the evidence by which a new version is judged; see package evidence.

const (
	// burstMax ends a series of probes early, so that a slow page gets only a few.
	burstMax = time.Second
	// probedAtOnce is how many routes of a unit are probed side by side.
	probedAtOnce = 8
	// probeStartMax leaves further routes without probes, so that the failures of the first are reported in time.
	probeStartMax = 3 * time.Second
)

func (t *target) oldInstances(among []*instance) []*instance {
	return slices.DeleteFunc(slices.Clone(among), func(i *instance) bool { return i.trial.Load() != 0 })
}

// watched returns the instance of a watched run; nil if the route lacks it.
func (t *target) watched(run visits.Run) *instance {
	for _, i := range t.all {
		if i.InstanceID == run.InstanceID && i.trial.Load() == run.Start {
			return i
		}
	}
	return nil
}

// Evidence is the answer to [evidence.ProxyCall].
func (p *Proxy) Evidence(ctx context.Context, q evidence.Query) evidence.Findings {
	run := visits.Run{InstanceID: q.InstanceID, Start: q.Run}
	targets := p.awaitRun(ctx, run)
	q.Probes = evidence.PerRoute(q.Probes, len(targets))
	var found evidence.Findings
	var mu sync.Mutex
	var probing errgroup.Group
	probing.SetLimit(probedAtOnce)
	began := time.Now()
	for _, t := range targets {
		probing.Go(func() error {
			request := q.Request
			if time.Since(began) > probeStartMax {
				request.Probes = 0
			}
			route := p.evidenceOf(ctx, t, run, request)
			mu.Lock()
			defer mu.Unlock()
			found.Routes = append(found.Routes, route)
			return nil
		})
	}
	_ = probing.Wait() // none has an error
	return found
}

// awaitRun returns the routes that lead to a run. Its machine asks as soon as it has reported the run.
func (p *Proxy) awaitRun(ctx context.Context, run visits.Run) (targets []*target) {
	ctx, cancel := context.WithTimeout(ctx, evidence.TableWait)
	defer cancel()
	for run.Start != 0 && len(targets) == 0 && ctx.Err() == nil {
		changed := *p.changed.Load()
		for t := range p.routing.Load().targets {
			if t.watched(run) != nil {
				targets = append(targets, t)
			}
		}
		if len(targets) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	return targets
}

func (p *Proxy) evidenceOf(ctx context.Context, t *target, run visits.Run, q evidence.Request) evidence.Route {
	r := evidence.Route{Name: t.name, IsTCP: t.isTCP()}
	i := t.watched(run)
	if i == nil { // a later table has ended the watch
		return r
	}
	i.isEnding.Store(q.IsEnding)
	i.needsVisitors.Store(q.NeedsVisitors)
	// Some servers lock out a client whose connections keep ending without a word.
	skipsProbes := q.Probes == 0 || r.IsTCP && q.Probes == evidence.ProbesFew
	b := t.baseline.Load()
	r.Before = b.await(ctx, q.Probes > 0 && !b.isLate)
	r.MissedBefore = r.Before.Total() == 0 && b.mayBeMissed()
	p.catchUp(t, b)
	if !skipsProbes {
		r.New = t.probe(ctx, []*instance{i}, func(soFar evidence.Responses) int {
			if soFar.DiffersFrom(r.Before) {
				return evidence.ProbesAfterFailure
			}
			return q.Probes
		})
	}
	differs := r.New.DiffersFrom(r.Before) || r.MissedBefore && r.New.Rejected > 0 // another proxy may have Before
	if differs && !r.IsTCP {
		r.Old = t.probe(ctx, t.oldInstances(t.ready), func(evidence.Responses) int { return r.New.Total() })
	}
	if r.Before.Total() > 0 {
		was := b.lastOld.Failed()
		b.lastOld.Complete(&r)
		if b.lastOld.Failed() != was {
			p.markUnsaved()
		}
	}
	r.Visits = t.visits.Read(run, q.Round)
	return r
}

// probe asks some instances in turn, as often as wanted says.
func (t *target) probe(ctx context.Context, among []*instance, wanted func(evidence.Responses) int) evidence.Responses {
	end := time.Now().Add(burstMax)
	return evidence.Burst(func(got evidence.Responses) (int, ingress.Cause, bool) {
		n := got.Total()
		hasEnough := n >= wanted(got) || n > 0 && t.isTCP()
		isOver := hasEnough || time.Now().After(end)
		if isOver || len(among) == 0 {
			return 0, "", false
		}
		status, cause := t.probeOnce(ctx, among[n%len(among)])
		return status, cause, ctx.Err() == nil
	})
}

func (t *target) probeOnce(ctx context.Context, i *instance) (status int, cause ingress.Cause) {
	ctx, cancel := context.WithTimeout(ctx, i.p.limits.probe)
	defer cancel()
	if t.isTCP() {
		return 0, i.tryConnection(ctx).Cause
	}
	in := probeRequest(ctx, t.allRequests.Route)
	if t.confirmGet || t.allRequests.Route.Host.IsWildcard() {
		in.Method = http.MethodOptions
	}
	return i.sendProbe(in)
}
