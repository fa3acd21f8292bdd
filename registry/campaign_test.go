package registry_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

const (
	ttl       = 5 * time.Second
	keepAlive = 1500 * time.Millisecond
)

var quiet = slog.New(slog.DiscardHandler)

func campaign(t *testing.T, ctx context.Context, store registry.Store, machine string) *registry.Leadership {
	t.Helper()
	l, err := registry.Campaign(ctx, store, &registry.Leader{Machine: machine}, ttl, keepAlive, quiet)
	if err != nil {
		t.Fatalf("campaign of %s: %v", machine, err)
	}
	return l
}

func over(l *registry.Leadership) bool {
	select {
	case <-l.Done():
		return true
	default:
		return false
	}
}

func TestCampaign_OnlyOneLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		leaders := make(chan *registry.Leadership)
		for range 3 {
			go func() { leaders <- campaign(t, t.Context(), store, "m") }()
		}
		for i := range 3 {
			leader := <-leaders
			time.Sleep(time.Minute)
			select {
			case <-leaders:
				t.Fatal("a second one leads")
			default:
			}
			if over(leader) {
				t.Fatalf("leadership %d ended while it was kept alive", i)
			}
			must(t, leader.Resign(t.Context()))
			if !over(leader) {
				t.Fatal("Resign returned before Done was closed")
			}
		}
	})
}

// unkept is a store whose keep-alives go unanswered while the candidate is
// paused, as happens to a frozen process.
type unkept struct {
	registry.Store
	paused atomic.Bool
}

func (s *unkept) KeepAlive(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	if s.paused.Load() {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return s.Store.KeepAlive(ctx, id)
}

func TestLateWriteOfAPausedLeaderFailsItsGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		first := &unkept{Store: store}
		old := campaign(t, t.Context(), first, "m1")
		write := func(l *registry.Leadership, value string) error {
			_, err := store.Commit(t.Context(), []registry.Precondition{l.Precondition()}, []registry.Op{{Key: "assignments/m1/a.service", Value: []byte(value)}})
			return err
		}
		must(t, write(old, "old"))
		first.paused.Store(true)
		next := campaign(t, t.Context(), store, "m2")
		if !over(old) {
			t.Error("the second leads before the first knows that it doesn't")
		}
		if err := write(old, "late"); !errors.Is(err, registry.ErrPrecondition) {
			t.Errorf("late write: got %v, want ErrGuard", err)
		}
		if err := write(next, "new"); err != nil {
			t.Error(err)
		}
		if err := old.Resign(t.Context()); err != nil {
			t.Error(err)
		}
		if err := next.Resign(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestCampaign_DoneCountsFromBeforeTheLastAnsweredKeepAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		leader := campaign(t, t.Context(), store, "m1")
		time.Sleep(keepAlive + time.Millisecond)
		store.Cut()
		last := time.Now()
		<-leader.Done()
		if got := time.Since(last); got > ttl {
			t.Errorf("led for %v after the last keep-alive, want less than the lease's %v", got, ttl)
		}
	})
}

func TestCampaign_EndsWhenItsRecordIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		leader := campaign(t, t.Context(), store, "m1")
		if _, err := store.Commit(t.Context(), nil, []registry.Op{{Delete: registry.Everything()}}); err != nil {
			t.Fatal(err)
		}
		<-leader.Done()
	})
}

func TestCampaign_RemovedMachineNeverLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		first := campaign(t, t.Context(), store, "m1")
		write := func(ops ...registry.Op) {
			t.Helper()
			if _, err := store.Commit(t.Context(), nil, ops); err != nil {
				t.Fatal(err)
			}
		}
		mark := registry.RemovedKey("m1")
		write(registry.Op{Key: mark}, registry.Op{Delete: registry.Single(registry.LeaderKey)})
		<-first.Done()
		again := make(chan *registry.Leadership)
		go func() {
			leader, err := registry.Campaign(t.Context(), store, &registry.Leader{Machine: "m1"}, ttl, keepAlive, quiet)
			if err != nil {
				t.Error(err)
			}
			again <- leader
		}()
		select {
		case <-again:
			t.Fatal("it leads")
		case <-time.After(time.Minute):
		}
		must(t, campaign(t, t.Context(), store, "m2").Resign(t.Context()))
		write(registry.Op{Delete: registry.Single(mark)}) // it has joined again
		if leader := <-again; leader != nil {
			if err := leader.Resign(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestCampaign_WaitsForASilentRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		store.Cut()
		time.AfterFunc(time.Minute, store.Heal)
		leader := campaign(t, t.Context(), store, "m1")
		if err := leader.Resign(t.Context()); err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		store.Cut()
		if _, err := registry.Campaign(ctx, store, &registry.Leader{}, ttl, keepAlive, quiet); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
	})
}

// unhelpful is a store that carries out what it is asked but doesn't say so, or
// says that it is full.
type unhelpful struct {
	registry.Store
	err error
}

func (s *unhelpful) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if errors.Is(s.err, registry.ErrFull) {
		return 0, s.err
	}
	at, err := s.Store.Commit(ctx, preconditions, ops)
	if s.err != nil {
		return 0, s.err
	}
	return at, err
}

// TestFence: after it, what was written under the former guard can't commit,
// not even another fence; and when no fence can be written, the guard returned
// with the error is the one that holds.
func TestFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &unhelpful{Store: mem.New(mem.Options{})}
		l := campaign(t, t.Context(), store, "m1")
		defer func() { _ = l.Resign(t.Context()) }()
		write := func(under registry.Precondition) error {
			_, err := store.Store.Commit(t.Context(), []registry.Precondition{under},
				[]registry.Op{{Key: "assignments/m1/a.service"}})
			return err
		}
		first := registry.Precondition{Key: registry.LeaderKey, Modified: l.Precondition().Created}
		must(t, write(first))
		second, err := l.Fence(t.Context())
		must(t, err)
		if err := write(first); !errors.Is(err, registry.ErrPrecondition) {
			t.Errorf("a write from before the fence: %v", err)
		}
		if err := errors.Join(write(second), write(l.Precondition())); err != nil {
			t.Errorf("writes after the fence: %v", err)
		}
		store.err = registry.ErrNoAnswer
		if _, err := l.Fence(t.Context()); !errors.Is(err, registry.ErrNoAnswer) {
			t.Errorf("a fence without an answer: %v", err)
		}
		store.err = registry.ErrFull
		third, err := l.Fence(t.Context())
		if !errors.Is(err, registry.ErrFull) || write(second) == nil || write(third) != nil {
			t.Errorf("a fence in a full registry: %v, guard %v after %v", err, third, second)
		}
		time.Sleep(time.Minute)
		if over(l) {
			t.Error("the leadership ended")
		}
	})
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
