package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// fences gives the machine a switch of fenced units, by the bubble's clock.
func (w *world) fences() {
	w.t.Helper()
	s, err := fence.New(FenceDir(w.dir), filepath.Join(w.dir, "system"), 5*time.Second, time.Hour)
	must(w.t, err)
	booted := time.Now()
	s.Clock = func() (fence.Moment, error) { return fence.Moment(time.Since(booted)), nil }
	w.fence = s
}

// assignTimer makes a.timer start a.service here.
func (w *world) assignTimer() {
	w.t.Helper()
	text := []byte("[Timer]\nOnCalendar=daily\n")
	file := unit.HashOf(text)
	w.commit(registry.Op{Key: registry.FileKey(file), Value: text})
	w.put(registry.AssignmentKey(me, "a.timer"), &registry.Assignment{File: string(file), Target: registry.Target_LAUNCHED, Generation: 1})
}

// What keeps timers from elapsing here and elsewhere is started, though the first try gets
// no answer, or clusterd is killed before it.
func TestTimersAreWatched(t *testing.T) {
	const start = "start " + fence.TimersService
	for _, killed := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.fences()
			w.assignTimer()
			w.manager.refuse(start)
			w.start()
			if killed {
				_ = w.stop()
			}
			w.manager.refuse("")
			if killed {
				w.start()
			}
			time.Sleep(time.Minute)
			if n := strings.Count(w.manager.took(), start); n != 1 {
				t.Errorf("clusterd was killed: %v; the service was started %d times", killed, n)
			}
			_ = w.stop()
		})
	}
}

// systemd starts such a unit for a timer, or for a unit that requires it.
func TestAFencedUnitThatIsOnlyLoadedMayStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		text := []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nFencing=lease\n")
		w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		w.put(registry.AssignmentKey(me, web), &registry.Assignment{File: string(unit.HashOf(text)), Target: registry.Target_LOADED, Generation: 1})
		w.settle()
		if allowed, err := w.fence.Allowed(); !slices.Equal(allowed, []unit.Name{web}) || len(w.fence.ToRun()) > 0 {
			t.Errorf("allowed: %v, %v; to run after a fence: %v", allowed, err, w.fence.ToRun())
		}
		_ = w.stop()
	})
}

// What went elsewhere while the machine was away is started once it is placed here again,
// though its generation is still the same.
func TestUnitComesBackFromElsewhere(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		_ = w.stop()
		a := w.agent()
		err := errors.Join(a.ledger.put(entry{Unit: web, Begun: 1, Done: 1}), w.fence.Feed(7, 1), w.fence.Allow(web, fence.Permit{Binding: fence.ToMachine}, true, func() error { return nil }))
		if err = errors.Join(err, a.presence.fence.begin(t.Context(), 8, 1)); err != nil {
			t.Fatal(err)
		}
		if e, _ := a.ledger.get(web); !Fresh(Desired{Generation: 1}, Observed{Done: e.Done}) {
			t.Errorf("it would stay stopped: %+v", e)
		}
	})
}

// systemd shows a killed unit as active until its processes have ended.
func TestKilledUnitDoesNotCountAsStarted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()
		a := w.running
		must(t, a.ledger.reopen(web))
		a.call(t.Context(), func() { a.replan([]unit.Name{web}) })
		w.settle()
		w.assign(web, "v1", registry.Target_LAUNCHED, 2)
		w.settle()
		if did := w.manager.took(); strings.Count(did, "restart "+string(web)) != 1 {
			t.Errorf("want one restart, got %q", did)
		}
		_ = w.stop()
	})
}

// A unit that was ended while the cluster was out of reach isn't reported as one that failed:
// the leader would take a new version back.
func TestUnitsToReviveAreStarting(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		err := errors.Join(w.fence.Allow(web, fence.Permit{Binding: fence.ToMachine}, true, func() error { return nil }), os.WriteFile(filepath.Join(FenceDir(w.dir), "ended"), nil, 0o644))
		must(t, err)
		w.manager.refuse("start " + string(web))
		w.manager.mu.Lock()
		w.manager.set(web, "failed", "failed")
		w.manager.mu.Unlock()
		time.Sleep(200 * time.Millisecond)
		w.want("after its end", w.observed(web), "loaded/activating/start generation 1")
		_ = w.stop()
	})
}

// Nor is a version blamed when the machine has yet to get its lease back.
func TestWhatWaitsForALeaseHasNotFailed(t *testing.T) {
	want := Desired{Target: registry.Target_LAUNCHED, Generation: 1}
	v := view{want: &want, has: Observed{Done: 1, Ours: true}, status: Status{Load: "loaded", Active: "failed"},
		reason: registry.FailureReason(fence.ErrNoLease.Error()), again: true}
	if o := report(web, v, "boot1"); o.Active != "activating" || o.Reason != "" {
		t.Errorf("told of as %s: %s", o.Active, o.Reason)
	}
}

// A machine that comes back may find that the leader was quicker, and has told it to stop
// what went elsewhere.
func TestGoneElsewhere(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		_ = w.stop()
		gone := &registry.Assignment{Target: registry.Target_GONE, Generation: 2}
		w.assign("here.service", "v1", registry.Target_LAUNCHED, 1)
		w.assign("leaves.service", "v1", registry.Target_LAUNCHED, 1)
		w.put(registry.AssignmentKey(me, "leaves.service"), gone)
		w.put(registry.AssignmentKey(me, "left.service"), gone)
		got, err := w.agent().presence.fence.gone(t.Context(), []unit.Name{"here.service", "leaves.service", "left.service", "unknown.service"})
		if want := []unit.Name{"left.service", "unknown.service"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("gone elsewhere: %v, %v; want %v", got, err, want)
		}
	})
}

// A job that its timer is still kept from starting, as the machine was cut off until a moment
// ago, may be started by an operator.
func TestHeldBackJobIsStarted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		held := filepath.Join(FenceDir(w.dir), "held-back", string(web))
		must(t, errors.Join(os.Mkdir(filepath.Dir(held), 0o755), os.WriteFile(held, []byte("1\n"), 0o644)))
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		time.Sleep(time.Minute)
		if did := w.manager.took(); strings.Contains(did, "start "+string(web)) {
			t.Errorf("it was started while systemd refuses that: %s", did)
		}
		must(t, os.Remove(held))
		time.Sleep(time.Minute)
		w.want("afterwards", w.observed(web), "loaded/active/running generation 1")
		_ = w.stop()
	})
}

// What runs anyway isn't held back while the machine is cut off, though its timer was here
// first: it could not start again after a crash.
func TestTimerOfWhatRunsAnyway(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		w.assignTimer()
		w.settle()
		for i, tt := range []struct {
			text   string
			target registry.Target
			want   string
		}{
			{"v1", registry.Target_LOADED, "[a.timer]"},
			{"v1", registry.Target_LAUNCHED, "[]"},
			{"v1", registry.Target_LOADED, "[a.timer]"},
			{"v1\nType=oneshot", registry.Target_LAUNCHED, "[a.timer]"},
		} {
			w.assign("a.service", tt.text, tt.target, uint64(i+1))
			w.settle()
			if got, err := w.fence.Timers(); err != nil || fmt.Sprint(got) != tt.want {
				t.Errorf("a.service, %q, is to be %v: held back are %v, %v; want %s", tt.text, tt.target, got, err, tt.want)
			}
		}
		_ = w.stop()
	})
}

type tenant struct {
	hook.Nop
	evicted bool
}

func (t *tenant) Evicted(context.Context, unit.Name, []string) (bool, error) { return t.evicted, nil }

// A unit can stay assigned to a lost machine while its volume gets another holder.
func TestEvictedUnitMayNotStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		_ = w.stop()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		f, volume := w.agent().presence.fence, &tenant{}
		f.hooks = hook.List{volume}
		must(t, errors.Join(f.Feed(7, 1), f.allow(t.Context(), web, fence.Permit{Binding: fence.ToMachine}, true)))

		volume.evicted = true
		must(t, f.begin(t.Context(), 8, 1))
		if err := f.allow(t.Context(), web, fence.Permit{Binding: fence.ToMachine}, true); err == nil || f.Allows(web) {
			t.Errorf("it may start on its old data: %v", err)
		} else if !errors.Is(err, hook.ErrDelayed) {
			t.Errorf("a new version would be blamed: %v", err)
		}
		volume.evicted = false
		must(t, f.allow(t.Context(), web, fence.Permit{Binding: fence.ToMachine}, true))
	})
}

// A tenant that doesn't know a unit's volumes can't evict it, and the unit thaws on discarded data.
func TestPooledVolumesOutlastClusterd(t *testing.T) {
	for name, assignments := range map[string][][]string{
		"from the start":             {{"data"}},
		"learned while the unit ran": {nil, {"data"}}, // as after an upgrade
	} {
		withAgent(t, func(t *testing.T, w *world) {
			for _, pooled := range append(assignments, nil) {
				a := &registry.Assignment{File: string(w.file("v1")), Target: registry.Target_LAUNCHED, Generation: 1,
					Pooled: pooled}
				w.put(registry.AssignmentKey(me, web), a)
				w.settle()
			}
			_ = w.stop()
			w.start()
			e, _ := w.running.ledger.get(web)
			w.want(name, e.Pooled, "data")
		})
	}
}

// slowTenant lets the test act after the fence has read the machine's assignments.
type slowTenant struct {
	hook.Nop
	meanwhile func()
}

func (s slowTenant) Evicted(context.Context, unit.Name, []string) (bool, error) {
	s.meanwhile()
	return false, nil
}

// The leader places waiting units on a machine just when that returns, and looks what it has lost.
func TestUnitThatReturnsWhileItsMachineRegisters(t *testing.T) {
	for _, restored := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.fences()
			w.start()
			defer func() { _ = w.stop() }()
			w.assign(web, "v1", registry.Target_LAUNCHED, 2)
			w.settle()
			f := *w.running.presence.fence
			must(t, errors.Join(f.Feed(7, 1), f.allow(t.Context(), web, fence.Permit{Binding: fence.ToMachine}, true)))
			w.commit(registry.Op{Delete: registry.Single(registry.AssignmentKey(me, web))})
			w.settle()
			e, _ := f.ledger.get(web)
			e.Outlived = restored
			must(t, f.ledger.put(e))

			f.hooks = hook.List{slowTenant{meanwhile: func() {
				w.assign(web, "v1", registry.Target_LAUNCHED, 1)
				w.settle()
			}}}
			must(t, f.begin(t.Context(), 8, 1))
			w.settle()
			if e, _ := f.ledger.get(web); e.Done != 1 {
				t.Errorf("restored: %v; its assignment is not carried out: %+v", restored, e)
			}
			if restored && !f.Allows(web) {
				t.Error("it counts as moved, although the restored registry never said so")
			}
		})
	}
}

// The registry may have a unit's assignment again before the agent's watch delivers it.
func TestFencedUnitIsRevivedBeforeItsAssignmentArrives(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences()
		w.start()
		defer func() { _ = w.stop() }()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.commit(registry.Op{Delete: registry.Single(registry.AssignmentKey(me, web))})
		must(t, w.fence.Allow(web, fence.Permit{Binding: fence.ToMachine}, true, func() error { return nil }))
		must(t, os.WriteFile(fence.EndedFile(FenceDir(w.dir)), nil, 0o644))
		w.manager.mu.Lock()
		w.manager.set(web, "failed", "failed")
		w.manager.mu.Unlock()
		time.Sleep(time.Minute)
		w.want("without an assignment", w.observed(web), "loaded/failed/failed generation 1 unclaimed")
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("with it", w.observed(web), "loaded/active/running generation 1")
	})
}

// The leader counts the deadline of granted units from the end of the lease.
func TestInheritedLeaseMayBeShorterThanTheSetting(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fences() // with 5 s
		lease, err := w.store.Grant(t.Context(), 0, 2*time.Second)
		must(t, err)
		must(t, os.WriteFile(leasePath(w.dir), []byte(strconv.FormatInt(int64(lease), 16)), 0o644))
		w.start()
		defer func() { _ = w.stop() }()
		time.Sleep(time.Minute)
		leases := fence.LeasesIn(FenceDir(w.dir))
		now, _ := w.fence.Clock()
		if left := time.Duration(leases.Read().Of(web) - now); left <= 0 || left > 2*time.Second+registry.GrantBeyondLease {
			t.Errorf("with a lease of 2 s, a granted unit may run for %v", left)
		}
	})
}
