package engine

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// term is one leadership's work over the loop's index.
type term struct {
	commit      committer
	fence       func(context.Context) (registry.Precondition, error)
	inspections <-chan inspection
	unsure      bool          // a write without an answer may still commit
	askAt       time.Time     // when the fence is tried again
	first       time.Duration // the shortest pause before what did not commit is decided again
	await       registry.Revision
	own         map[registry.Revision]bool // what was written and has not come back through the watch yet
	undone      map[unit.Name]bool
	retry       time.Time     // when undone is decided again; zero: nothing is
	pause       time.Duration // before that; grows as long as nothing commits
}

// newTerm begins with nothing but the leadership. await is a revision
// before which nothing is decided: at first that of the election, since the
// last leader's writes are all older, then that of our own last write.
func newTerm(e *Engine, l *registry.Leadership) *term {
	leader := l.Precondition()
	return &term{
		// Since its creation nothing has written the leader's record; a fence will.
		commit:      committer{store: e.config.Store, leader: registry.Precondition{Key: leader.Key, Modified: leader.Created}, log: e.log},
		fence:       l.Fence,
		inspections: e.inspections,
		first:       e.timing.Retry,
		await:       leader.Created,
		own:         map[registry.Revision]bool{},
		undone:      map[unit.Name]bool{},
	}
}

// act decides and writes. It returns when to look again at the latest.
func (t *term) act(ctx context.Context, x *index, now time.Time) (next time.Time, deposed bool) {
	if t.unsure {
		return t.fenceLateWrites(ctx, now), false
	}
	if !t.retry.IsZero() && !now.Before(t.retry) {
		maps.Copy(x.Queue.Dirty, t.undone)
		clear(t.undone)
		t.retry = time.Time{}
	}
	written := make(chan outcome, 1)
	writing := false
	settle := func() {
		for writing {
			select {
			case o := <-written:
				deposed, writing = t.record(x, o), false
			case i := <-t.inspections: // many changes take long
				i.run(x)
			}
		}
	}
	for changes := range x.decide(now) {
		if settle(); deposed || t.unsure {
			t.record(x, outcome{undone: units(changes), deposed: deposed})
			break
		}
		writing = true
		go func() { written <- t.commit.commit(ctx, changes) }()
	}
	if settle(); deposed {
		return time.Time{}, true
	}
	if t.unsure {
		return now, false
	}
	return state.Earlier(x.deadline(now), t.retry), false
}

// fenceLateWrites ensures that no write commits late: a unit that it placed would run
// there and where it is placed next. Nothing is decided until then. It returns
// when to look again.
func (t *term) fenceLateWrites(ctx context.Context, now time.Time) time.Time {
	if now.Before(t.askAt) {
		return t.askAt
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	leader, err := t.fence(ctx)
	switch {
	case err == nil:
		t.commit.leader = leader
		t.await = max(t.await, leader.Modified)
		t.unsure = false
	case errors.Is(err, registry.ErrFull): // which holds for late writes, too
		t.commit.leader = leader
		t.unsure = false
	default:
		t.commit.log.Debug("late writes not fenced off", "error", err)
		t.askAt = time.Now().Add(t.first)
		return t.askAt
	}
	return now
}

// record takes in what became of some changes. It reports whether another engine
// leads.
func (t *term) record(x *index, o outcome) (deposed bool) {
	for _, revision := range o.written {
		t.await = max(t.await, revision)
		t.own[revision] = true
	}
	for _, name := range o.undone {
		t.undone[name] = true
	}
	t.unsure = t.unsure || o.unsure
	x.revert(o.undone)
	if !o.deposed {
		t.scheduleRetry(o)
	}
	return o.deposed
}

// scheduleRetry sets when what did not commit is decided again.
func (t *term) scheduleRetry(o outcome) {
	switch {
	case len(o.written) > 0 || len(t.undone) == 0:
		t.pause = t.first
	default:
		t.pause = backoff.Double(t.pause, t.first, retryMax*t.first)
	}
	if len(t.undone) > 0 {
		t.retry = time.Now().Add(t.pause)
	}
}

// retryMax is the longest pause, as a multiple of the first.
const retryMax = 16

// inbox hands changes from the registry's copy over to the loop.
type inbox struct {
	mu      sync.Mutex
	waiting []registry.Changes
	failing bool
	arrived chan struct{}
}

func (b *inbox) add(c registry.Changes) {
	b.mu.Lock()
	if b.failing = c.Err != nil; !b.failing {
		b.waiting = append(b.waiting, c)
	}
	b.mu.Unlock()
	select {
	case b.arrived <- struct{}{}:
	default:
	}
}

// drain returns what arrived, and whether the copy can't be kept up to date just now.
func (b *inbox) drain() ([]registry.Changes, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.waiting
	b.waiting = nil
	return all, b.failing
}
