package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// candidates are engines of one world of which one leads.
type candidates struct {
	*world
	indexes []*index
	known   []map[string]registry.Revision
	leader  int
	restart bool // some begin again; those wait for machines that are missing
}

func newCandidates(w *world, n int) *candidates {
	c := &candidates{world: w}
	for range n {
		c.indexes = append(c.indexes, w.index(nil))
		c.known = append(c.known, maps.Clone(w.known))
	}
	return c
}

// see lets a candidate learn what the registry has.
func (c *candidates) see(i int, now time.Time) {
	c.world.known = c.known[i]
	c.feed(c.indexes[i], now)
	if i != c.leader {
		c.indexes[i].followAsStandby(now)
	}
}

// beginAgain restarts a candidate, with the registry's list as it is now.
func (c *candidates) beginAgain(i int, now time.Time) {
	x := c.world.index(nil)
	c.indexes[i], c.known[i] = x, map[string]registry.Revision{}
	all := c.records(registry.Everything())
	x.Records.SetView(snapshot(all))
	for _, rec := range all {
		c.known[i][rec.Key] = rec.Modified
		x.load(rec, now)
	}
	x.finishLoad(now)
}

// elect makes another candidate the leader.
func (c *candidates) elect(i int, now time.Time) {
	c.indexes[c.leader].pause()
	c.leader = -1
	c.see(i, now)
	c.leader = i
	c.indexes[i].resume()
}

// settle lets all work until nothing is to be done. Leaders come and go in the
// middle of it, and of what one decides only a part commits when it goes.
func (c *candidates) settle(r *rand.Rand, now time.Time, story string) {
	c.t.Helper()
	for round := range 100 {
		if round < 60 && r.IntN(2) == 0 {
			c.see(c.leader, now)
			changes := c.indexes[c.leader].decided(now)
			cut := r.IntN(len(changes) + 1)
			c.carryOut(changes[:cut])
			var lost []unit.Name
			for _, ch := range changes[cut:] {
				lost = append(lost, ch.Unit)
			}
			c.see(c.leader, now)
			c.indexes[c.leader].revert(lost)
			for _, name := range lost {
				c.indexes[c.leader].Queue.Dirty[name] = true
			}
			next := r.IntN(len(c.indexes))
			if c.restart && r.IntN(3) == 0 {
				c.beginAgain(next, now)
			}
			c.elect(next, now)
		}
		for i := range c.indexes {
			c.see(i, now)
		}
		x := c.indexes[c.leader]
		changes := x.decided(now)
		c.carryOut(changes)
		if !machinesWork(c.world) && len(changes) == 0 && !x.Queue.Sweeping && round >= 60 {
			return
		}
	}
	c.t.Fatalf("it never settles; %s", story)
}

// TestStandbysTakeOverAnywhere: with leaders that come and go in the middle of
// what they do, random clusters become what is wanted of them, with the same
// result as one engine that knows nothing beforehand.
//
//test:norace it simulates many clusters
func TestStandbysTakeOverAnywhere(t *testing.T) {
	seeds.Each(t, 60, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 23))
		w := newWorld(t, "")
		c := newCandidates(w, 3)
		for _, x := range c.indexes {
			x.part = 1 + r.IntN(9)
		}
		now := start
		var said strings.Builder
		for range 3 {
			text := randomSentences(r)
			said.WriteString(text)
			story := fmt.Sprintf("seed %d:\n%s", seed, said.String())
			w.say(text)
			for _, c.restart = range []bool{true, false} {
				now = now.Add(time.Hour) // past every grace, away limit and eviction limit
				c.settle(r, now, story)
			}
			checkGoal(t, w, story)
			w.known = map[string]registry.Revision{}
			fresh := w.index(nil)
			w.feed(fresh, now)
			fresh.judgeMachines(now) // from now on it waits for those that are missing
			for _, ch := range fresh.decided(now.Add(time.Hour)) {
				// Unit files are collected when there is time. And an engine that saw a file
				// which is gone now gives other reasons than one that didn't.
				if ch.Unit != "" && ch.Note != "unit pending" {
					t.Fatalf("a fresh engine would still %s; %s", w.tell(ch), story)
				}
			}
		}
	})
}

// TestStandbyKnowsWhatIsDue: in a cluster at rest nothing is due, and a new
// leader first deals with what is.
func TestStandbyKnowsWhatIsDue(t *testing.T) {
	w := newWorld(t, "machine m1\nmachine m2\nunit a.service launched\nunit b.service launched\nunit c.service loaded\nunit d.service inactive")
	c := newCandidates(w, 2)
	for range 5 {
		c.see(0, start)
		w.carryOut(c.indexes[0].decided(start))
		machinesWork(w)
	}
	c.see(1, start)
	if n := len(c.indexes[1].Queue.Due); n != 0 {
		t.Fatalf("%d units are due, want none: %v", n, c.indexes[1].Queue.Due)
	}
	w.say("unit new.service launched\nunit a.service inactive g2")
	c.elect(1, start)
	if got, want := fmt.Sprint(c.indexes[1].Queue.Due), "map[a.service:true new.service:true]"; got != want {
		t.Fatalf("decided first: %s, want %s", got, want)
	}
	w.say("dies m1")
	c.elect(0, start.Add(time.Minute))
	c.see(0, start.Add(time.Hour))
	if got := w.carryOut(c.indexes[0].decided(start.Add(time.Hour))); !strings.Contains(got, "m2/") {
		t.Fatalf("nothing moves off the dead machine: %q", got)
	}
}

// TestWithoutAPlaceIsSaidWithin2s: the reason is recorded, and leader and standby
// alike explain it.
func TestWithoutAPlaceIsSaidWithin2s(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2")
		leader := w.run(w.store, "m1", nil)
		defer leader.stop()
		synctest.Wait()
		standby := w.run(w.store, "m2", nil)
		defer standby.stop()
		synctest.Wait()
		w.say("unit a.service launched MachineID=m9")
		time.Sleep(2 * time.Second)
		waiting := w.records(registry.Single(registry.PendingKey("a.service")))
		if len(waiting) != 1 || !strings.Contains(string(waiting[0].Value), "no machine fits: is not MachineID=m9") {
			t.Errorf("recorded: %v", waiting)
		}
		for _, e := range []running{leader, standby} {
			var why placement.Explanation
			must(t, e.Inspect(t.Context(), func(c *placement.Cluster) { why, _ = c.ExplainUnit("a.service") }))
			if !why.Pending || len(why.Machines) != 2 || why.Machines[0].Problems[0].Rule != placement.RuleMachineID {
				t.Errorf("leading %v: %+v", e.Leading(), why)
			}
		}
	})
}

// slow is a store whose commits of assignments wait until they are let go.
type slow struct {
	registry.Store
	paused chan struct{} // closed: go on
}

func (s *slow) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if strings.HasPrefix(ops[0].Key, registry.AssignmentsPrefix) {
		<-s.paused
	}
	return s.Store.Commit(context.WithoutCancel(ctx), preconditions, ops)
}

func TestLookWhileAssignmentsAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nunit a.service launched")
		writing := &slow{Store: w.store, paused: make(chan struct{})}
		leader := w.run(writing, "m1", nil)
		defer leader.stop()
		synctest.Wait()
		soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := leader.Inspect(soon, func(c *placement.Cluster) {
			if !c.IsOn("m1", "a.service") || w.assignments() != "" {
				t.Error("the unit is not on its way to the machine")
			}
		}); err != nil {
			t.Error(err)
		}
		close(writing.paused)
		w.settles("m1/a.service launched")
	})
}

func TestLookBeforeTheRegistryAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1")
		w.store.Cut()
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		err := e.Inspect(t.Context(), func(*placement.Cluster) { t.Error("there is something to look at") })
		if !errors.Is(err, errUnread) || !golden.Matches(t, err, "not-read-yet") {
			t.Errorf("error: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := e.Inspect(ctx, func(*placement.Cluster) {}); err == nil {
			t.Error("no error after the context ended")
		}
		w.store.Heal()
		time.Sleep(10 * time.Second)
		if err := e.Inspect(t.Context(), func(*placement.Cluster) {}); err != nil {
			t.Error(err)
		}
	})
}

// TestElectedWhileFrozen: an election does not forget what the registry reported
// while it wasn't this cluster's, as during a restore. Otherwise units would be
// placed a second time.
func TestElectedWhileFrozen(t *testing.T) {
	w := newWorld(t, "machine m1\nmachine m2")
	x := w.index(nil)
	w.feed(x, start)
	x.followAsStandby(start)
	w.put(registry.ClusterKey, &registry.Cluster{Id: "c1"}) // an epoch of the past
	w.say("unit a.service launched\nassigned m2 a.service launched")
	w.feed(x, start)
	x.followAsStandby(start)
	x.resume()
	w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 1})
	w.say("unit b.service inactive")
	for range 5 {
		w.feed(x, start)
		if got := w.carryOut(x.decided(start)); got != "" {
			t.Fatalf("the engine writes %q, though all is as it should be", got)
		}
	}
}
