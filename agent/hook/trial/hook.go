package trial

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/registry"
	routes "github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Checks look at a running unit. All are required.
type Checks struct {
	Health  func(context.Context, unit.Name) (extra.Result, error)
	Listens func(unit.Name) bool // at all ports of its routes
	// Routes asks the ingress about it. HasIngress is false if the cluster is known to have none.
	Routes     func(context.Context, unit.Name, routes.Request) (routes.Report, error)
	HasIngress func() bool
}

// Hook checks watched runs. Make it with New.
type Hook struct {
	hook.Nop
	env    hook.Env
	checks Checks
	ctx    context.Context // of all checks; reports may come before Run
	stop   context.CancelFunc

	mu   sync.Mutex
	runs map[unit.Name]*run
}

// subject is one run of a unit, and what can be checked of it.
type subject struct {
	unit               unit.Name
	generation         uint64
	started            int64
	hasCheck, hasRoute bool
}

// run is a subject that is being watched.
type run struct {
	subject
	evidence evidence // guarded by Hook.mu
	stop     context.CancelFunc
	judge    *routes.Judge // only its checks use it; nil: no ingress leads to it
}

var _ hook.Watcher = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, checks Checks) *Hook {
	ctx, stop := context.WithCancel(context.Background())
	return &Hook{env: env, checks: checks, ctx: ctx, stop: stop, runs: map[unit.Name]*run{}}
}

// Run ends all checks when ctx ends.
func (h *Hook) Run(ctx context.Context) {
	<-ctx.Done()
	h.stop()
}

// Notify ends the checks of a unit that gets no more reports.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	if e == hook.Gone {
		h.Watch(u.Name, 0, &registry.Observed{})
	}
	return nil
}

// Watch begins or ends the checks of a unit's run, and reports their result.
func (h *Hook) Watch(u unit.Name, length time.Duration, o *registry.Observed) {
	s := subject{u, o.Generation, o.MainStartUnixUs, o.Health != "", o.Backend != nil}
	canCheck := s.hasCheck || s.hasRoute
	isWatched := length > 0 && o.Serves() && canCheck
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.runs[u]
	goesOn := r != nil && r.subject == s && length <= r.evidence.length
	if r != nil && !(goesOn && isWatched) {
		r.stop()
		delete(h.runs, u)
	}
	if !isWatched {
		if length > 0 {
			beforeListening(o).report(o)
		}
		return
	}
	if !goesOn {
		ctx, stop := context.WithCancel(h.ctx)
		r = &run{subject: s, evidence: evidence{since: time.Now()}, stop: stop}
		if s.hasRoute && h.checks.HasIngress() {
			r.judge = &routes.Judge{Run: s.started, HasCheck: s.hasCheck}
			r.evidence.hasVisitors = true
			r.evidence.isUntried = !s.hasCheck
		}
		h.runs[u] = r
		go h.follow(ctx, r)
	}
	r.evidence.length = length
	r.evidence.verdict().report(o)
}

// follow checks a run until ctx ends, or no more checks are needed.
func (h *Hook) follow(ctx context.Context, r *run) {
	for {
		h.mu.Lock()
		known := r.evidence
		h.mu.Unlock()
		at, isNeeded := known.next()
		if !isNeeded || !backoff.Sleep(ctx, time.Until(at)) {
			return
		}
		began := time.Now()
		overdue := time.AfterFunc(known.overdueAfter(), func() {
			h.update(ctx, r, func(e *evidence) { e.isLate = e.isLate || e.last.Before(began) })
		})
		result := h.check(ctx, r, known, began)
		overdue.Stop()
		if ctx.Err() != nil {
			return
		}
		h.update(ctx, r, func(e *evidence) { *e = e.after(result, began, time.Now()) })
	}
}

func (h *Hook) update(ctx context.Context, r *run, change func(*evidence)) {
	h.mu.Lock()
	was := r.evidence.verdict()
	change(&r.evidence)
	is := r.evidence.verdict()
	h.mu.Unlock()
	if is.differsFrom(was) {
		h.env.Units.Report(ctx, r.unit)
	}
}

// check asks the ingress only about a run that passes on its own machine.
func (h *Hook) check(ctx context.Context, r *run, known evidence, now time.Time) result {
	own := result{Result: h.checkLocally(ctx, r.subject)}
	if own.Failure != "" || r.judge == nil {
		return own
	}
	report, err := h.checks.Routes(ctx, r.unit, r.judge.Request(known.stage(now)))
	if err != nil {
		return resultOf(r.judge.Unanswered(err, time.Now()))
	}
	return resultOf(r.judge.Next(report, time.Now()))
}

// checkLocally counts a health check that could not be run as failed: only one that passes is evidence.
func (h *Hook) checkLocally(ctx context.Context, s subject) (r extra.Result) {
	var err error
	if s.hasCheck {
		r, err = h.checks.Health(ctx, s.unit)
	}
	switch {
	case err != nil:
		r.Failure = fmt.Sprintf("its health check can't be run: %v; restart nsrun-health.service on its machine", err)
	case r.Failure != "":
		r.Failure = "its health check fails: " + r.Failure
	case s.hasRoute && !h.checks.Listens(s.unit):
		r.Failure = "it has stopped listening at the port of its route"
	}
	return r
}
