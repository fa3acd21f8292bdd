package agent

import (
	"context"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// unanswered is a store whose writes take effect, and whose answers to them are lost.
type unanswered struct{ registry.Store }

func (s unanswered) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if _, err := s.Store.Commit(ctx, preconditions, ops); err != nil {
		return 0, err
	}
	return 0, context.DeadlineExceeded
}

// The leader deletes the reports of a machine that it doesn't know, as after a restore.
func TestReportsAgainAfterAnUnansweredRegistration(t *testing.T) {
	calls := 0
	p := &presence{
		Config:     &Config{Store: unanswered{mem.New(mem.Options{})}, ID: "m1", Incarnation: "boot", Machine: &registry.Machine{}},
		registered: func() { calls++ },
	}
	if err := p.register(t.Context()); err == nil || calls != 0 {
		t.Fatalf("without an answer: %d calls, %v", calls, err)
	}
	for range 2 {
		if err := p.register(t.Context()); err != nil || calls != 1 {
			t.Fatalf("once registered: want one call in all; got %d, %v", calls, err)
		}
	}
}

// lateList is a store that lists one range no earlier than at a given time.
type lateList struct {
	registry.Store
	late registry.Range
	at   time.Time
}

func (s lateList) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	if r == s.late && !backoff.Sleep(ctx, time.Until(s.at)) {
		return ctx.Err()
	}
	return s.Store.List(ctx, r, how, each)
}

// The mark of the previous clusterd may arrive after the registration, and before the watch begins.
func TestAwayMarkFromBeforeTheWatchIsRemoved(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a, key := w.agent(), registry.AwayKey(me)
		a.Store = lateList{a.Store, registry.Single(key), time.Now().Add(2 * time.Second)}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- a.Run(ctx) }()
		defer func() { cancel(); <-ended }()
		w.settle()
		w.put(key, &registry.Away{})
		time.Sleep(time.Minute)
		if mark, _, err := readRecord[registry.Away](ctx, w.store, key); mark != nil || err != nil {
			t.Errorf("the machine still counts as away: %v", err)
		}
	})
}
