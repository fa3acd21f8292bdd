package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// scripted is a store whose first commits go through a function each, which is given the write.
// Cancellations don't count.
type scripted struct {
	registry.Store
	steps []func(write func() error) error
	calls atomic.Int32

	beforeCancel func() // may be nil
}

func (s *scripted) Commit(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (at registry.Revision, err error) {
	if len(ops) == 1 && strings.HasPrefix(ops[0].Key, registry.CanceledPrefix) {
		if s.beforeCancel != nil {
			s.beforeCancel()
		}
		return s.Store.Commit(ctx, preconditions, ops)
	}
	n := int(s.calls.Add(1)) - 1
	if n >= len(s.steps) {
		return s.Store.Commit(ctx, preconditions, ops)
	}
	err = s.steps[n](func() (err error) {
		at, err = s.Store.Commit(context.WithoutCancel(ctx), preconditions, ops)
		return err
	})
	return at, err
}

// Each start raises the generation, and runs a job once more.
func TestUnansweredStartIsDoneOnce(t *testing.T) {
	var r *rig
	var late func() error
	start := func() error {
		_, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "job.service", Existing: true, Target: api.TargetLaunched}}})
		return err
	}
	silentAfter := func(errs ...error) error {
		for _, err := range errs {
			if err != nil {
				t.Error(err)
			}
		}
		return registry.ErrNoAnswer
	}
	type steps = []func(write func() error) error
	for _, test := range []struct {
		name   string
		starts uint64
		steps  steps
	}{
		{"the write is lost", 1, steps{func(func() error) error { return silentAfter() }}},
		{"the answer is lost", 1, steps{func(write func() error) error { return silentAfter(write()) }}},
		{"the write arrives just before its repetition", 1, steps{
			func(write func() error) error { late = write; return silentAfter() },
			func(write func() error) error { _ = late(); return write() },
		}},
		{"another start follows", 2, steps{func(write func() error) error { return silentAfter(write(), start()) }}},
		{"another start takes its place", 2, steps{func(func() error) error { return silentAfter(start()) }}},
	} {
		r = newRig(t)
		r.mustSubmit(web, "", "job.service")
		r.control.Store = &scripted{Store: r.store, steps: test.steps}
		if err := start(); err != nil {
			t.Errorf("%s: %v", test.name, err)
		}
		if u, err := r.client.Unit(r.ctx, "job.service"); err != nil || u.Generation != 1+test.starts {
			t.Errorf("%s: generation %d after a submit and %d starts, %v", test.name, u.Generation, test.starts, err)
		}
	}
}

// Without guards of its own, a late write would undo whatever the operator has done since.
func TestDelayedWriteIsAppliedOnce(t *testing.T) {
	for _, arrives := range []string{"before its cancellation", "before its repetition", "after its repetition"} {
		r := newRig(t)
		var late func() error
		applied := 0
		apply := func(write func() error) error {
			err := write()
			if err == nil {
				applied++
			}
			return err
		}
		reach := func(moment string) {
			if moment == arrives {
				_ = apply(late)
			}
		}
		c := &Control{Cache: r.cache, Store: &scripted{
			Store:        r.store,
			beforeCancel: func() { reach("before its cancellation") },
			steps: []func(func() error) error{
				func(write func() error) error { late = write; return registry.ErrNoAnswer },
				func(write func() error) error { reach("before its repetition"); return apply(write) },
			},
		}}
		_, err := c.Commit(r.ctx, nil, []registry.Op{{Delete: registry.Single(registry.IngressKey)}})
		reach("after its repetition")
		if err != nil || applied != 1 {
			t.Errorf("a write that arrives %s is applied %d times, %v", arrives, applied, err)
		}
	}
}

// fullStore refuses each transaction with a put, as etcd does when its quota is used up.
type fullStore struct{ registry.Store }

func (s fullStore) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if slices.ContainsFunc(ops, func(op registry.Op) bool { return op.Key != "" }) {
		return 0, registry.ErrFull
	}
	return s.Store.Commit(ctx, preconditions, ops)
}

func TestFullRegistryTakesDeletions(t *testing.T) {
	r := newRig(t)
	c := &Control{Cache: r.cache, Store: fullStore{r.store}}
	if _, err := c.Commit(r.ctx, nil, []registry.Op{{Delete: registry.Single(registry.IngressKey)}}); err != nil {
		t.Errorf("a deletion: %v", err)
	}
	if _, err := c.Commit(r.ctx, nil, []registry.Op{{Key: registry.IngressKey}}); !errors.Is(err, registry.ErrFull) {
		t.Errorf("a put: %v", err)
	}
}

// A reader gets the old copy after freshWait. A change has no such fallback.
func TestChangeOutlastsAnElection(t *testing.T) {
	t.Parallel() // it waits for a while
	r := rigThatWaits(t, 0)
	r.store.Cut()
	defer time.AfterFunc(freshWait+time.Second/2, r.store.Heal).Stop()
	r.mustSubmit(web, "", "web.service")
}

// A later receipt is no proof that a write has failed, if the watch has skipped revisions.
func TestReceiptIsFoundAfterAWatchHasSkippedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skipped atomic.Bool
		store := storetest.Lossy{Store: mem.New(mem.Options{}),
			Loses: func(registry.Event) bool { return !skipped.Swap(true) }}
		write := func(receipt string) registry.Revision {
			at, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.ReceiptKey, Value: []byte(receipt)}})
			must(t, err)
			return at
		}
		before := write("earlier")
		want := write("ours")
		write("later")
		c := &Control{Store: store}
		if got, err := c.awaitReceipt(t.Context(), []byte("ours"), before); got != want || err != nil {
			t.Errorf("the receipt is found at revision %d, %v; want %d", got, err, want)
		}
	})
}
