package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// scripted is a store whose first commits go through a function each, which is given the write.
type scripted struct {
	registry.Store
	steps []func(write func() error) error
	calls atomic.Int32
}

func (s *scripted) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (at registry.Revision, err error) {
	n := int(s.calls.Add(1)) - 1
	if n >= len(s.steps) {
		return s.Store.Commit(ctx, guards, ops)
	}
	err = s.steps[n](func() (err error) {
		at, err = s.Store.Commit(context.WithoutCancel(ctx), guards, ops)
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
			func(write func() error) error { _ = silentAfter(late()); return write() },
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

// A reader gets the old copy after freshWait. A change has no such fallback.
func TestChangeOutlastsAnElection(t *testing.T) {
	t.Parallel() // it waits for a while
	r := rigThatWaits(t, 0)
	r.store.Cut()
	defer time.AfterFunc(freshWait+time.Second/2, r.store.Heal).Stop()
	r.mustSubmit(web, "", "web.service")
}
