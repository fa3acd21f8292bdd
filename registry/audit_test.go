package registry_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// sticking is a store in which some watches deliver nothing.
type sticking struct {
	registry.Store
	stuck map[int]bool // watches, by when they were made
	made  int
}

func (s *sticking) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	out := make(chan registry.Changes)
	number := s.made
	s.made++
	go func() {
		defer close(out)
		for c := range s.Store.Watch(ctx, r, after) {
			if s.stuck[number] && c.Err == nil {
				continue
			}
			select {
			case out <- c:
			case <-ctx.Done():
			}
		}
	}()
	return out
}

// audited follows a/ and b/ of a store with an audit every ten minutes, and
// writes down what it tells and logs.
func audited(t *testing.T, store registry.Store) (*diary, *strings.Builder) {
	told, log := &diary{}, &strings.Builder{}
	to := told.following()
	to.Audit = 10 * time.Minute
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ranges := []registry.Range{registry.Prefix("a/"), registry.Prefix("b/")}
		_ = registry.Follow(ctx, store, ranges, to, slog.New(slog.NewTextHandler(log, nil)))
	}()
	t.Cleanup(func() { cancel(); <-ended })
	synctest.Wait()
	return told, log
}

func TestAudit_MendsWhatAWatchLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := map[string]bool{"b/2": true, "b/3": true, "b/4": true}
		store := storetest.Lossy{Store: mem.New(mem.Options{}), Loses: func(e registry.Event) bool { return lost[e.Key] }}
		commit(t, store, put("a/1", "x"), put("b/1", "x"), put("b/2", "x"), put("b/3", "x"))
		told, log := audited(t, store)
		told.take()
		commit(t, store, put("b/2", "y"), remove("b/3"), put("b/4", "y"), put("b/1", "y"))
		told.want(t, "b/1=y")
		time.Sleep(30 * time.Minute)
		told.want(t, "b/2=y", "-b/3", "b/4=y")
		for _, want := range []string{"key=b/2 known_revision=2 registry_revision=3", "key=b/3 known_revision=2 registry_revision=0", "key=b/4 known_revision=0 registry_revision=3"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, log)
			}
		}
		log.Reset()
		time.Sleep(time.Hour)
		told.want(t)
		if log.Len() != 0 {
			t.Errorf("what was mended is found again:\n%s", log)
		}
	})
}

// TestAudit_FindsNothing where all is well, however much changes.
func TestAudit_FindsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		random := rand.New(rand.NewPCG(3, 3))
		key := func() string { return fmt.Sprintf("%c/%d", 'a'+random.IntN(2), random.IntN(5000)) }
		for range 3000 {
			commit(t, store, put(key(), "x"))
		}
		slow := &slowAnswers{Store: store, takes: func() time.Duration { return time.Duration(1+len(key())) * time.Second }}
		told, log := audited(t, slow)
		known := map[string]string{}
		for range 20_000 {
			if k := key(); random.IntN(3) == 0 {
				commit(t, store, registry.Op{Delete: registry.Single(k)})
			} else {
				commit(t, store, put(k, "y"))
			}
			time.Sleep(100 * time.Millisecond)
		}
		for _, line := range told.take() {
			known[line] = ""
		}
		if log.Len() != 0 || len(known) < 5000 {
			t.Errorf("told of %d things; the audit says:\n%s", len(known), log)
		}
		if slow.lists < 4 {
			t.Errorf("only %d looks were taken in half an hour", slow.lists)
		}
	})
}

// slowAnswers lists at once, but hands the result over late.
type slowAnswers struct {
	registry.Store
	takes func() time.Duration
	lists int
}

func (s *slowAnswers) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	s.lists++
	var parts []registry.Part
	err := s.Store.List(ctx, r, how, func(p registry.Part) { parts = append(parts, p) })
	time.Sleep(time.Duration(s.lists%7) * time.Second)
	for _, p := range parts {
		each(p)
	}
	return err
}

func TestAudit_WatchesAgainWhereAWatchIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &sticking{Store: mem.New(mem.Options{}), stuck: map[int]bool{1: true}} // the watch of b/
		commit(t, store, put("b/1", "x"))
		told, log := audited(t, store)
		told.take()
		commit(t, store, put("b/1", "y"))
		told.want(t)
		time.Sleep(30 * time.Minute)
		told.want(t, "b/1=y")
		if !strings.Contains(log.String(), "watch of the cluster store is stuck") {
			t.Errorf("the log doesn't tell:\n%s", log)
		}
		commit(t, store, put("b/1", "z"))
		told.want(t, "b/1=z")
	})
}

// breaking is a store whose first list breaks off after its first part.
type breaking struct {
	registry.Store
	broke bool
	then  func()
}

func (s *breaking) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	if s.broke {
		return s.Store.List(ctx, r, how, each)
	}
	s.broke = true
	first := true
	_ = s.Store.List(ctx, r, how, func(p registry.Part) {
		if first {
			each(p)
		}
		first = false
	})
	s.then()
	return fmt.Errorf("broken off: %w", registry.ErrNoAnswer)
}

// TestFollow_FirstListBreaksOff: it goes on where it was, or tells what changed
// meanwhile when the registry no longer knows how it was.
func TestFollow_FirstListBreaksOff(t *testing.T) {
	for _, change := range []bool{false, true} {
		t.Run(fmt.Sprintf("changed %t", change), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := mem.New(mem.Options{})
				for i := range 250 {
					commit(t, store, put(fmt.Sprintf("a/%03d", i), "x"))
				}
				broken := &breaking{Store: store, then: func() {
					if change {
						commit(t, store, put("a/000", "y"), remove("a/001"), put("a/200", "y"))
					}
				}}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				known, records, last := map[string]string{}, 0, 0
				go registry.Follow(ctx, broken, []registry.Range{registry.Prefix("a/")}, registry.Following{
					Snapshot: func(_ registry.Range, p registry.Part) {
						for _, rec := range p.Records {
							known[rec.Key] = string(rec.Value)
						}
						records += len(p.Records)
						if p.Last {
							last++
						}
					},
					Changes: func(_ registry.Range, c registry.Changes) {
						for _, e := range c.Events {
							if known[e.Key] = string(e.Value); e.Deleted {
								delete(known, e.Key)
							}
						}
					},
				}, quiet)
				time.Sleep(time.Minute)
				synctest.Wait()
				want := 250
				if change {
					want = 249
				}
				if len(known) != want || last != 1 || !change && records != 250 {
					t.Errorf("%d records are known, %d were listed, %d last parts", len(known), records, last)
				}
				if change && (known["a/000"] != "y" || known["a/200"] != "y" || known["a/001"] != "") {
					t.Errorf("known are %s and %s, and %q of what was deleted", known["a/000"], known["a/200"], known["a/001"])
				}
			})
		})
	}
}

// metered is a store that counts lists, and ignores every other request for progress, as etcd does
// while a watch catches up.
type metered struct {
	registry.Store
	lists    atomic.Int32
	requests atomic.Int32
}

func (s *metered) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	s.lists.Add(1)
	return s.Store.List(ctx, r, how, each)
}

func (s *metered) Progress(ctx context.Context) error {
	if s.requests.Add(1)%2 == 1 {
		return nil
	}
	return s.Store.Progress(ctx)
}

func TestAudit_IdleRangesInABusyCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &metered{Store: mem.New(mem.Options{})}
		_, log := audited(t, store)
		listsDuring := func(d time.Duration) int32 {
			store.lists.Store(0)
			for i := range d / time.Second {
				commit(t, store, put(fmt.Sprintf("others/%d", i), "x"))
				time.Sleep(time.Second)
			}
			return store.lists.Load()
		}
		if n := listsDuring(5*time.Minute - time.Second); n != 0 {
			t.Errorf("%d lists follow the first ones within five minutes", n)
		}
		if n := listsDuring(time.Hour); n < 8 || n > 24 {
			t.Errorf("%d lists of two ranges in an hour, want about 12", n)
		}
		if log.Len() != 0 {
			t.Errorf("the audit raises a false alarm:\n%s", log)
		}
	})
}

// An agent would act on the assignments of a backup before it has seen that backup's epoch.
func TestAudit_TakesNothingFromARestoredRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := mem.New(mem.Options{})
		backup := mem.New(mem.Options{})
		commit(t, backup, put("a/1", "x"))
		commit(t, now, put("a/1", "x"))
		commit(t, now, put("a/1", "y"))
		var told diary
		to := told.following()
		to.Audit = registry.AuditTime
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		err := registry.Follow(ctx, silentlyRestored{&restored{now, backup}}, []registry.Range{registry.Prefix("a/")},
			to, quiet)
		told.want(t, "list a/: a/1=y")
		if !errors.Is(err, registry.ErrRestored) {
			t.Errorf("got %v, want ErrRestored", err)
		}
	})
}

// silentlyRestored has watches that wait for a future revision, as those of etcd do.
type silentlyRestored struct{ *restored }

func (s silentlyRestored) Watch(
	ctx context.Context, r registry.Range, after registry.Revision,
) <-chan registry.Changes {
	return s.backup.Watch(ctx, r, after)
}
