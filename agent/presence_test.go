package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// A disk that was copied has the first host's certificate, too.
func TestCopyOfAMachine(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		twin := &world{t: t, store: w.store, manager: newFakeManager(), boot: "boot2", dir: t.TempDir(), cluster: "c1"}
		if err := twin.agent().Run(t.Context()); !errors.Is(err, ErrDuplicate) {
			t.Errorf("copy: %v", err)
		}
		w.want("first host", w.alive(), "boot1")
	})
}

// A machine that crashed and was booted again before its lease ran out waits
// for that, and is itself.
func TestBootedAgainAtOnce(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		_ = w.stop()
		must(t, os.Remove(filepath.Join(w.dir, "lease"))) // with all of /run
		w.boot = "boot2"
		w.start()
		time.Sleep(10 * time.Second)
		w.want("booted again", w.alive(), "boot2")
	})
}

// While the registry has no leader, no lease runs out: a machine that was booted again
// then meets its own for longer.
func TestBootedAgainWhileTheRegistryIsDown(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		_ = w.stop()
		must(t, os.Remove(filepath.Join(w.dir, "lease"))) // with all of /run
		w.boot = "boot2"
		w.start()
		time.Sleep(time.Second)
		w.store.Cut()
		time.Sleep(time.Minute)
		w.store.Heal()
		time.Sleep(10 * time.Second)
		w.want("booted again", w.alive(), "boot2")
	})
}

// A systemd that is busy for a minute while clusterd starts again doesn't cost the
// machine its units.
func TestLeaseIsKeptWhileSystemdIsDeaf(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		_ = w.stop()
		w.manager.setGone(true)
		w.start()
		time.Sleep(time.Minute)
		w.want("while systemd is deaf", w.alive(), "boot1")
		w.manager.setGone(false)
		time.Sleep(time.Minute)
		w.want("once it answers", w.alive(), "boot1")
		w.want("what the cluster is told of it", w.machine.Facts[registry.FactSystemd], "252")
	})
}

func TestMachineSetsItsRecordsRight(t *testing.T) {
	gone := func(key string) registry.Op { return registry.Op{Delete: registry.Single(key)} }
	for _, test := range []struct {
		name string
		op   registry.Op
	}{
		{"an away mark that comes late", registry.Op{Key: registry.AwayKey(me), Value: registry.Encode(&registry.Away{SinceUnixMs: 1})}},
		{"its record is lost", gone(registry.MachineKey(me))},
		{"its record is garbage", registry.Op{Key: registry.MachineKey(me), Value: []byte("garbage")}},
		{"its sign of life is lost, not its lease", gone(registry.AliveKey(me))},
		{"its sign of life is garbage", registry.Op{Key: registry.AliveKey(me), Value: []byte("garbage")}},
	} {
		t.Run(test.name, func(t *testing.T) {
			withAgent(t, func(t *testing.T, w *world) {
				w.commit(test.op)
				w.settle()
				away, _, err := readRecord[registry.Away](t.Context(), w.store, registry.AwayKey(me))
				if err != nil || away != nil {
					t.Errorf("away: %v, %v", away, err)
				}
				if m, _, err := readRecord[registry.Machine](t.Context(), w.store, registry.MachineKey(me)); err != nil || m == nil {
					t.Errorf("machine: %v, %v", m, err)
				}
				w.want("alive", w.alive(), "boot1")
			})
		})
	}
}

// A machine that was removed hears of it at once, and at each start; it doesn't come
// back by itself, and what runs there runs on.
func TestRemovedMachineStaysOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		removed := []registry.Op{
			{Key: registry.RemovedKey(me), Value: registry.Encode(&registry.Removed{Who: "admin"})},
			{Delete: registry.Single(registry.MachineKey(me))},
			{Delete: registry.Single(registry.AliveKey(me))},
		}
		time.AfterFunc(time.Minute, func() { w.commit(removed...) })
		for _, after := range []time.Duration{time.Minute, 0} {
			began := time.Now()
			if err := w.agent().Run(t.Context()); !errors.Is(err, registry.ErrRemoved) {
				t.Errorf("ended with %v", err)
			}
			if took := time.Since(began) - after; took < 0 || took > time.Second {
				t.Errorf("it took %v to hear of it", took)
			}
			w.want("alive", w.alive(), "not alive (<nil>)")
			if m, _, err := readRecord[registry.Machine](t.Context(), w.store, registry.MachineKey(me)); err != nil || m != nil {
				t.Errorf("machine: %v, %v", m, err)
			}
			if now := w.manager.units[web].Active; now != "active" {
				t.Errorf("%s is %q", web, now)
			}
		}
	})
}

func TestUnreadableRecordOfTheMachineItself(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.commit(registry.Op{Key: registry.MachineKey(me), Value: []byte("garbage")},
			registry.Op{Key: registry.AliveKey(me), Value: []byte("garbage")})
		w.start()
		w.want("alive", w.alive(), "boot1")
		if m, _, err := readRecord[registry.Machine](t.Context(), w.store, registry.MachineKey(me)); err != nil || m.GetHostname() != "m1" {
			t.Errorf("machine: %v, %v", m, err)
		}
		_ = w.stop()
	})
}

// answersLate lets something happen between a commit and its answer.
type answersLate struct {
	*mem.Store
	meanwhile func()
}

func (s *answersLate) Commit(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error) {
	revision, err := s.Store.Commit(ctx, preconditions, ops)
	if s.meanwhile != nil {
		s.meanwhile()
		s.meanwhile = nil
	}
	return revision, err
}

// The leader may see that a unit is gone, and delete the record, before the
// machine hears that it was written. The next unit of that name must be reported anyway.
func TestGoneIsToldOfEachTime(t *testing.T) {
	store := &answersLate{Store: mem.New(mem.Options{})}
	r := newReporter(store, me, "", slog.New(slog.DiscardHandler))
	gone := &registry.Observed{Gone: true, Generation: 2}
	key := registry.Single(registry.ObservedKey(me, web))
	store.meanwhile = func() {
		if _, err := store.Store.Commit(t.Context(), nil, []registry.Op{{Delete: key}}); err != nil {
			t.Error(err)
		}
		r.set(web, nil, false)
	}
	for round := range 2 {
		r.set(web, gone, true)
		must(t, r.flush(t.Context()))
		snapshot, err := store.Range(t.Context(), key)
		if err != nil || len(snapshot.Records) != round {
			t.Errorf("round %d: %v, %v", round, snapshot.Records, err)
		}
	}
}

// A machine that was removed and joined again reports what runs there before it is
// registered. The leader takes that for a removed machine's and deletes it.
func TestWhatRunsIsToldOnceTheMachineIsKnown(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		_ = w.stop()
		observed := registry.Op{Delete: registry.Single(registry.ObservedKey(me, web))}
		w.commit(registry.Op{Delete: registry.Prefix(registry.AssignmentsOf(me))}, observed,
			registry.Op{Delete: registry.Single(registry.MachineKey(me))}, registry.Op{Delete: registry.Single(registry.AliveKey(me))})
		w.slow = map[string]time.Duration{registry.MachineKey(me): 2 * time.Second}
		w.start()
		time.Sleep(1500 * time.Millisecond) // verified, not yet registered
		w.want("told before", w.observed(web), "loaded/active/running generation 1 unclaimed")
		w.commit(observed)
		time.Sleep(3 * time.Second)
		w.want("told again", w.observed(web), "loaded/active/running generation 1 unclaimed")
	})
}

func TestRejoinedMachineStartsNothingUntilItIsKnown(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		w.settle()
		_ = w.stop()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.commit(registry.Op{Key: registry.ObservedKey(me, web), Value: registry.Encode(&registry.Observed{Incarnation: "former boot"})},
			registry.Op{Delete: registry.Single(registry.MachineKey(me))}, registry.Op{Delete: registry.Single(registry.AliveKey(me))})
		former := w.observed(web)
		w.slow = map[string]time.Duration{registry.MachineKey(me): 2 * time.Second}
		w.start()
		time.Sleep(1500 * time.Millisecond)
		w.want("not yet registered", w.observed(web), former)
		time.Sleep(3 * time.Second)
		w.want("registered", w.observed(web), "loaded/active/running generation 1")
	})
}

func TestNothingStartsUntilTheWatchesAreBackToo(t *testing.T) {
	for gap, lapses := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		w, now := leaseWatch{ttl: 5 * time.Second}, time.Now()
		w.answered(now, now)
		w.followed(false, now)
		now = now.Add(gap)
		w.answered(now, now)
		now = now.Add(2 * time.Second)
		if held := !w.holdUntil(now).IsZero(); held != lapses {
			t.Errorf("%v between keep-alives, and no watch: held is %t", gap, held)
		}
		w.followed(true, now)
		if w.holdUntil(now).IsZero() == lapses || !w.holdUntil(now.Add(catchUp)).IsZero() {
			t.Errorf("%v between keep-alives, watches back at %v: held until %v", gap, now, w.holdUntil(now))
		}
	}
}

func TestRejoinedMachineWithoutReportsStartsNothingUntilItIsKnown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.stallWrites(registry.MachinesPrefix, 2*time.Second)
		w.start()
		defer func() { _ = w.stop() }()
		w.want("not yet registered", w.manager.took(), "")
		time.Sleep(3 * time.Second)
		w.want("registered", w.observed(web), "loaded/active/running generation 1")
	})
}
