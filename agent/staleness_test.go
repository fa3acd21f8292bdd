package agent

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// cutStore answers no keep-alive and no read while it is cut off.
type cutStore struct{ muteStore }

func (s *cutStore) Range(ctx context.Context, r registry.Range) (registry.Snapshot, error) {
	if s.mute.Load() {
		return registry.Snapshot{}, registry.ErrNoAnswer
	}
	return s.Store.Range(ctx, r)
}

// busyManager takes 20 s for each step of one kind.
type busyManager struct {
	Manager
	with atomic.Value // a Verb
}

func (m *busyManager) Do(ctx context.Context, r Request) error {
	if m.with.Load() == r.Verb && !backoff.Sleep(ctx, 20*time.Second) {
		return ctx.Err()
	}
	return m.Manager.Do(ctx, r)
}

// runAgent runs a until the returned function is called.
func runAgent(t *testing.T, a *Agent) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	return func() { cancel(); must(t, <-ended) }
}

func TestMachineIsCutOffDuringAPlan(t *testing.T) {
	write := "write web.service@" + hashOf("v2")
	update := "stop web.service; " + write + "; start web.service"
	for _, tt := range []struct {
		name         string
		runs         bool
		during       Verb
		cutOff, back string
	}{
		{"a new unit does not start", false, Write, write, "start web.service"},
		{"a running unit is not stopped", true, Verify, "", update},
		{"a unit that was stopped for an update starts again", true, Stop, update, ""},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			a := w.agent()
			store, manager := &cutStore{muteStore{Store: a.Store}}, &busyManager{Manager: a.Manager}
			a.Store, a.Manager = store, manager
			defer runAgent(t, a)()
			if tt.runs {
				w.assign(web, "v1", registry.Target_LAUNCHED, 1)
			}
			w.settle()
			w.manager.took()
			manager.with.Store(tt.during)
			w.assign(web, "v2", registry.Target_LAUNCHED, 2)
			w.settle()
			store.mute.Store(true)
			time.Sleep(2 * staleFor)
			w.want(tt.name, w.manager.took(), tt.cutOff)
			store.mute.Store(false)
			time.Sleep(retryMax + time.Second)
			w.want(tt.name+", and the machine is back", w.manager.took(), tt.back)
		})
	}
}

// laggingStore takes 10 s to list a machine's record, and a second to deliver each change.
type laggingStore struct{ registry.Store }

func (s laggingStore) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	if r.From == registry.MachineKey(me) {
		backoff.Sleep(ctx, 10*time.Second)
	}
	return s.Store.List(ctx, r, how, each)
}

func (s laggingStore) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	out := make(chan registry.Changes, 16)
	go func() {
		defer close(out)
		for c := range s.Store.Watch(ctx, r, after) {
			for _, e := range c.Events {
				backoff.Sleep(ctx, time.Second)
				out <- registry.Changes{Events: []registry.Event{e}, Revision: e.Modified}
			}
		}
	}()
	return out
}

func TestReplayedAssignmentStartsNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.agent()
		a.Store = laggingStore{a.Store}
		defer runAgent(t, a)()
		w.settle()
		w.assign("old.service", "v1", registry.Target_LAUNCHED, 1)
		w.assign("old.service", "v1", registry.Target_GONE, 1)
		w.assign("new.service", "v1", registry.Target_LAUNCHED, 1)
		time.Sleep(20 * time.Second)
		if took := w.manager.took(); strings.Contains(took, "start old") || !strings.Contains(took, "start new") {
			t.Errorf("only new.service is to start: %s", took)
		}
	})
}
