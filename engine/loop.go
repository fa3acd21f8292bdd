package engine

import (
	"context"
	"maps"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// loop owns the index and is the only one to touch it. It takes in what the
// registry tells whether this engine leads or not, so that one that is elected
// begins at once; while it leads, it decides. Nothing is decided before the
// registry was listed completely.
type loop struct {
	engine *Engine
	index  *index
	inbox  inbox
	seen   registry.Revision // what the index has been told up to
	states stateLog
	terms  chan activeTerm
	term   *activeTerm // nil: another engine leads, or none
}

// activeTerm is a term, and how long it lasts.
type activeTerm struct {
	*term
	ctx   context.Context
	over  chan struct{} // closed by the loop once it has ended
	begun bool
}

func newLoop(e *Engine) *loop {
	l := &loop{
		engine: e,
		index:  newIndex(e.log, e.timing, e.config.Gossip, e.config.OverlayRange),
		states: stateLog{log: e.log, failing: map[string]failure{}},
		inbox:  inbox{arrived: make(chan struct{}, 1)},
		terms:  make(chan activeTerm),
	}
	l.index.SubnetKey = e.config.SubnetKey
	e.config.Cache.Subscribe(l.inbox.add)
	return l
}

// lead lets the loop decide until ctx ends or another engine leads.
func (l *loop) lead(ctx context.Context, r *term) {
	now := activeTerm{term: r, ctx: ctx, over: make(chan struct{})}
	select {
	case l.terms <- now:
		<-now.over
	case <-ctx.Done():
	}
}

// run works until ctx ends.
func (l *loop) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		next := l.pass(ctx)
		timer.Stop()
		if !next.IsZero() {
			timer.Reset(time.Until(next))
		}
		select {
		case <-ctx.Done():
		case <-l.inbox.arrived:
		case <-l.engine.wake:
		case <-timer.C:
		case <-l.ended():
		case now := <-l.terms:
			l.term = &now
		case i := <-l.engine.inspections:
			i.run(l.index)
		}
	}
	l.endTerm()
}

// ended is closed when the term has to end; nil when there is none.
func (l *loop) ended() <-chan struct{} {
	if l.term == nil {
		return nil
	}
	return l.term.ctx.Done()
}

// endTerm leaves what the term did not finish for the next one, be it here or
// elsewhere.
func (l *loop) endTerm() {
	if l.term == nil {
		return
	}
	l.index.pause()
	clear(l.states.failing)
	l.engine.config.Metrics.Waiting(0, 0)
	maps.Copy(l.index.Queue.Dirty, l.term.undone)
	close(l.term.over)
	l.term = nil
}

// pass takes in what arrived, and acts on it if this engine leads. It returns
// when to look again at the latest; zero: when something happens.
func (l *loop) pass(ctx context.Context) (next time.Time) {
	now := time.Now()
	failing := l.receive(now)
	if l.index.Listed {
		l.engine.frozen.Store(l.index.frozen)
	}
	if l.term != nil && l.term.ctx.Err() != nil {
		l.endTerm()
	}
	switch {
	case !l.index.Listed || failing:
		return time.Time{}
	case l.term == nil:
		l.index.followAsStandby(now)
		return l.index.deadline(now)
	case l.seen < l.term.await:
		// The watch is behind. In case it stays behind, ask it for progress.
		_ = l.engine.config.Store.Progress(ctx)
		return now.Add(l.engine.timing.Retry)
	}
	if !l.term.begun {
		l.index.followAsStandby(now)
		l.index.resume()
		l.term.begun = true
	}
	next, deposed := l.act(now)
	next = state.Earlier(next, l.states.logFailures(now))
	if deposed {
		l.engine.log.Warn("another engine leads: this engine's late writes were refused")
		l.endTerm()
	}
	return next
}

// act lets the term decide and write, and reports how much there was to do.
func (l *loop) act(now time.Time) (next time.Time, deposed bool) {
	m := l.engine.config.Metrics
	waiting := len(l.index.Queue.Dirty)
	m.Waiting(waiting+len(l.term.undone), l.index.versions.UnderWay())
	next, deposed = l.term.act(l.term.ctx, l.index, now)
	m.Waiting(len(l.index.Queue.Dirty)+len(l.term.undone), l.index.versions.UnderWay())
	if waiting > 0 {
		m.Decided(time.Since(now))
	}
	return next, deposed
}

// receive applies what arrived to the index. It reports whether the registry
// can't be followed just now: then the index may be old.
func (l *loop) receive(now time.Time) (failing bool) {
	arrived, failing := l.inbox.drain()
	if len(arrived) > 0 {
		before, view := l.index.Records.View, l.engine.config.Cache.View()
		l.index.Records.SetView(view)
		if l.term != nil && l.index.Listed {
			l.engine.config.Metrics.Restarted(l.states.logChanges(before, arrived, now))
		}
		for _, c := range arrived {
			l.apply(c, now)
		}
		// A view may have changes that have not arrived yet. Compared with it, they would look like none.
		if l.term == nil || l.seen >= view.Revision() {
			l.states.before, l.states.since = nil, nil
		}
	}
	if l.term != nil && l.seen >= l.term.await {
		clear(l.term.own)
	}
	return failing
}

// apply applies changes to the index. Only the last part of the first list has a
// revision.
func (l *loop) apply(c registry.Changes, now time.Time) {
	for i, e := range c.Events {
		if !l.index.Listed && i%expectedMax == 0 {
			l.index.expect(c.Events[i:min(i+expectedMax, len(c.Events))])
		}
		switch {
		case !l.index.Listed && !e.Deleted:
			l.index.load(e.Record, now)
		case l.term == nil || !l.term.own[e.Modified] || !l.index.confirm(e):
			l.index.apply(e, now)
		}
	}
	if c.Gap {
		l.index.Machines.RestartWaits(now)
	}
	l.seen = max(l.seen, c.Revision)
	if !l.index.Listed && l.seen > 0 {
		l.index.finishLoad(now)
	}
}
