package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

// baselineWait is how long the stop of an old instance waits for the probes that it has got.
const baselineWait = 2 * time.Second

// baseline is how a route has responded when a change began.
type baseline struct {
	change string // only followChange uses it
	// isLate says that the proxy has not seen the change begin. Old instances may have restarted since, or be
	// broken by it, so their responses count only if they work.
	isLate  bool
	lastOld evidence.LastOld

	done      chan struct{} // closed once the fields below are set
	responses evidence.Responses
	wasMissed bool
}

// atRest stands for the baseline of a route without a change.
var atRest = &baseline{}

func (b *baseline) isDone() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// await returns the responses if they are complete. With waits, they may take until ctx ends.
func (b *baseline) await(ctx context.Context, waits bool) evidence.Responses {
	if waits && b != atRest {
		select {
		case <-b.done:
		case <-ctx.Done():
		}
	}
	if !b.isDone() {
		return evidence.Responses{}
	}
	return b.responses
}

func (b *baseline) mayBeMissed() bool { return b.isLate || b.isDone() && b.wasMissed }

// followChange is called before t serves. A change that takes over from another one finds no old instance if
// they are all being watched, and keeps the baseline of the first.
func (p *Proxy) followChange(t *target) {
	t.visits.Keep(func(run visits.Run) bool { return t.watched(run) != nil })
	known := t.baseline.Load()
	old := t.oldInstances(t.ready)
	if len(old) == 0 { // the only one may be withdrawn already
		old = t.oldInstances(t.all)
	}
	isLate := p.lostAt.Load() != nil
	if len(old) == 0 && known == atRest { // the watch of the change before has yet to end
		old = slices.DeleteFunc(slices.Clone(t.all), func(i *instance) bool { return i.isUnproven.Load() })
		isLate = isLate || len(old) < len(t.all)
	}
	hasBaseline := known != nil && known != atRest
	takesOver := len(old) == 0 && !isLate
	switch {
	case t.change.ID == "":
		t.baseline.Store(atRest)
	case hasBaseline && (known.change == t.change.ID || takesOver):
		known.change = t.change.ID
		p.catchUp(t, known)
	default:
		p.takeBaseline(t, known, old, isLate)
	}
}

// catchUp tries again to take a baseline that was missed.
func (p *Proxy) catchUp(t *target, known *baseline) {
	if old := t.oldInstances(t.ready); known.isDone() && known.wasMissed && len(old) > 0 {
		p.takeBaseline(t, known, old, true)
	}
}

// takeBaseline replaces the known baseline of a route, and probes in the background.
func (p *Proxy) takeBaseline(t *target, known *baseline, old []*instance, isLate bool) {
	b := &baseline{change: t.change.ID, isLate: isLate, done: make(chan struct{})}
	if !t.baseline.CompareAndSwap(known, b) {
		return
	}
	go func() {
		got := t.probe(context.Background(), old, func(evidence.Responses) int { return t.change.Probes })
		b.wasMissed = got.FindNobody() || isLate && !got.Work()
		if !b.wasMissed {
			b.responses = got
		}
		close(b.done)
		if b.responses.Total() > 0 {
			p.markUnsaved()
		}
	}()
}

// awaitBaselines keeps an instance from stopping while it is probed.
func awaitBaselines(ctx context.Context, routes []*counters) {
	ctx, cancel := context.WithTimeout(ctx, baselineWait)
	defer cancel()
	for _, r := range routes {
		r.baseline.Load().await(ctx, true)
	}
}

// savedBaseline outlasts a restart of the proxy, after which the old version may be gone.
type savedBaseline struct {
	Responses evidence.Responses `json:"responses"`
	LastOld   evidence.Responses `json:"lastOld,omitzero"`
}

// baselines returns those that have responses, by route.
func (r *routing) baselines() map[string]savedBaseline {
	all := map[string]savedBaseline{}
	for t := range r.targets {
		if b := t.baseline.Load(); b.isDone() && b.responses.Total() > 0 {
			all[t.name] = savedBaseline{b.responses, b.lastOld.Failed()}
		}
	}
	return all
}

func (r *routing) restoreBaselines(all map[string]savedBaseline) {
	for t := range r.targets {
		if s, isSaved := all[t.name]; isSaved {
			b := &baseline{change: t.change.ID, done: make(chan struct{}), responses: s.Responses}
			b.lastOld.Complete(&evidence.Route{Before: s.Responses, Old: s.LastOld})
			close(b.done)
			t.baseline.Store(b)
		}
	}
}
