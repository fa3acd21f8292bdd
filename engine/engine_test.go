package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/metrics"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// running is an engine at work.
type running struct {
	*Engine
	stop func()
}

func (w *world) run(store registry.Store, machine registry.MachineID, gossip Gossip) running {
	w.t.Helper()
	mirror := registry.NewCache(store, []registry.Range{registry.Everything()}, w.log)
	e, err := New(Config{Store: store, Cache: mirror, Machine: machine, Incarnation: "boot1", Log: w.log, Gossip: gossip, Metrics: metrics.New()})
	must(w.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = mirror.Run(ctx) })
	wg.Go(func() {
		if err := e.Run(ctx); err != nil {
			w.t.Error(err)
		}
	})
	return running{e, func() { cancel(); wg.Wait() }}
}

// assignments tells all assignments in words.
func (w *world) assignments() string {
	var lines []string
	for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
		a, err := registry.Decode[registry.Assignment](rec)
		must(w.t, err)
		lines = append(lines, fmt.Sprintf("%s %s", strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix), strings.ToLower(a.Target.String())))
	}
	return strings.Join(lines, ", ")
}

// settles lets all goroutines of the bubble come to rest, with the machines
// doing as they are told, and compares the assignments.
func (w *world) settles(want string) {
	w.t.Helper()
	for range 20 {
		synctest.Wait()
		if !machinesWork(w) {
			break
		}
	}
	if got := w.assignments(); got != want {
		w.t.Fatalf("assignments are %q, want %q", got, want)
	}
}

func TestEngineFollowsTheRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2\nmachine m3\nunit a.service launched")
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		w.settles("m1/a.service launched")
		w.say("unit b.service launched\nunit g.service launched Global=yes")
		w.settles("m1/a.service launched, m1/g.service launched, m2/b.service launched, m2/g.service launched, m3/g.service launched")
		w.say("unit g.service gone g2")
		w.settles("m1/a.service launched, m2/b.service launched")
		w.say("dies m1")
		time.Sleep(29 * time.Second)
		w.settles("m1/a.service launched, m2/b.service launched")
		time.Sleep(2 * time.Second)
		w.settles("m2/b.service launched, m3/a.service launched")
		w.say("unit a.service gone g2\nunit b.service gone g2")
		w.settles("")
		if n := len(w.records(registry.Prefix(registry.UnitsPrefix))); n != 1 {
			t.Fatalf("%d unit records, want 1: a may still be on m1", n)
		}
		w.say("returns m1 boot2")
		w.settles("")
		for _, p := range []string{registry.UnitsPrefix, registry.ObservedPrefix, registry.PendingPrefix} {
			if left := w.records(registry.Prefix(p)); len(left) > 0 {
				t.Fatalf("%s is left", left[0].Key)
			}
		}
	})
}

func TestWhileLeadingEndsBeforeTheLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1")
		ctx, stop := context.WithCancel(t.Context())
		refused := make(chan error, 1)
		mirror := registry.NewCache(w.store, []registry.Range{registry.Everything()}, w.log)
		e, err := New(Config{Store: w.store, Cache: mirror, Machine: "m1", Log: w.log, WhileLeading: func(ctx context.Context, precondition registry.Precondition) {
			<-ctx.Done()
			_, err := w.store.Commit(context.WithoutCancel(ctx), []registry.Precondition{precondition},
				[]registry.Op{{Key: "events/1"}})
			refused <- err
		}})
		must(t, err)
		ended := make(chan error, 1)
		go func() { ended <- e.Run(ctx) }()
		synctest.Wait()
		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if err := <-refused; err != nil {
			t.Fatalf("the leadership ended first: %v", err)
		}
		if left := w.records(registry.Single(registry.LeaderKey)); len(left) > 0 {
			t.Fatal("the leadership was not given up")
		}
	})
}

// late is a store that an engine is stopped on as it wins the election.
type late struct {
	registry.Store
	stop func()
}

func (s late) Range(ctx context.Context, r registry.Range) (registry.Snapshot, error) {
	now, err := s.Store.Range(ctx, r)
	if len(now.Records) == 1 && now.Records[0].Key == registry.LeaderKey {
		s.stop()
	}
	return now, err
}

func TestAnElectionWonWhileStoppingIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1")
		ctx, stop := context.WithCancel(t.Context())
		mirror := registry.NewCache(w.store, []registry.Range{registry.Everything()}, w.log)
		e, err := New(Config{Store: late{w.store, stop}, Cache: mirror, Machine: "m1", Log: w.log})
		must(t, err)
		must(t, e.Run(ctx))
		if left := w.records(registry.Single(registry.LeaderKey)); len(left) > 0 {
			t.Fatal("the leadership was not given up")
		}
	})
}

func TestAnIdleEngineWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2\nunit a.service launched\nunit b.service launched MachineID=m9")
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		w.settles("m1/a.service launched")
		before, err := w.store.Range(context.Background(), registry.Single(registry.LeaderKey))
		must(t, err)
		time.Sleep(time.Hour)
		after, err := w.store.Range(context.Background(), registry.Single(registry.LeaderKey))
		must(t, err)
		if before.Revision != after.Revision {
			t.Fatalf("%d revisions in an idle hour", after.Revision-before.Revision)
		}
	})
}

func TestEngineSaysWhyItDecidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		for _, step := range []struct {
			epoch uint64
			want  string
		}{
			{1, ""},
			{0, "pin:older-epoch 0 1 recover restore"},
			{2, ""},
		} {
			w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: step.epoch})
			synctest.Wait()
			if got := e.Frozen(); !golden.Equal(t, got, step.want) {
				t.Errorf("epoch %d: got %q, want %q", step.epoch, got, step.want)
			}
		}
	})
}

// A machine whose settings can't be read gets no units until they are written again, and
// that is what would help.
func TestUnreadableSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\ngarbage settings/m1/operator\nunit a.service launched")
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		synctest.Wait()
		var help placement.Change
		if err := e.Inspect(t.Context(), func(c *placement.Cluster) {
			if found, _ := c.ExplainUnit("a.service"); found.Change != nil {
				help = *found.Change
			}
		}); err != nil {
			t.Fatal(err)
		}
		if help.Kind != placement.BringBack || help.Machine != "m1" || !golden.Equal(t, help.String(), "pin:restore-settings restore m1") {
			t.Errorf("what helps is %#v", help)
		}
		w.say("restore m1")
		w.settles("m1/a.service launched")
	})
}

func TestAnotherEngineTakesOverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2")
		first := w.run(w.store, "m1", nil)
		synctest.Wait()
		second := w.run(w.store, "m2", nil)
		defer second.stop()
		synctest.Wait()
		if !first.Leading() || second.Leading() {
			t.Fatal("the first engine should lead")
		}
		begin := time.Now()
		first.stop()
		synctest.Wait()
		if !second.Leading() {
			t.Fatal("the second engine should lead")
		}
		if took := time.Since(begin); took > 10*time.Millisecond {
			t.Fatalf("it took %v", took)
		}
		w.say("unit a.service launched")
		w.settles("m1/a.service launched")
	})
}

// TestADeposedLeadersWritesDoNotCommit makes a write that only the leadership
// guard can stop: nobody else has touched the unit.
func TestADeposedLeadersWritesDoNotCommit(t *testing.T) {
	w := newWorld(t, "machine m1\nunit a.service launched")
	k := w.committer()
	w.put(registry.LeaderKey, &registry.Leader{Machine: "m2"})
	c := state.Change{Unit: "a.service", Machine: "m1", Note: "unit placed"}
	c.Put(registry.AssignmentKey("m1", "a.service"), &registry.Assignment{Target: registry.Target_LAUNCHED}, 0)
	if o := k.commit(t.Context(), []state.Change{c}); !o.deposed || len(o.written) > 0 {
		t.Errorf("outcome %+v, want deposed", o)
	}
	if got := w.assignments(); got != "" {
		t.Errorf("assignments are %q", got)
	}
}

func TestARegistryThatIsSilentMovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2\nunit a.service launched")
		e := w.run(w.store, "m1", says{"m1": Dead, "m2": Dead})
		defer e.stop()
		w.settles("m1/a.service launched")
		w.store.Cut()
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		w.store.Heal()
		time.Sleep(10 * time.Second)
		w.settles("m1/a.service launched")
		w.say("unit b.service launched")
		w.settles("m1/a.service launched, m2/b.service launched")
	})
}

func TestManyUnitsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2\nmachine m3")
		e := w.run(w.store, "m1", nil)
		defer e.stop()
		for i := range 1000 {
			w.unit(fmt.Sprintf("web@%d.service", i), "launched", nil)
		}
		synctest.Wait()
		perMachine := map[registry.MachineID]int{}
		for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
			m, _, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
			perMachine[m]++
		}
		for _, m := range []registry.MachineID{"m1", "m2", "m3"} {
			if n := perMachine[m]; n < 333 || n > 334 {
				t.Fatalf("%s has %d of 1000 units: %v", m, n, perMachine)
			}
		}
	})
}

// committer is that of m1, which leads.
func (w *world) committer() committer {
	w.t.Helper()
	w.put(registry.LeaderKey, &registry.Leader{Machine: "m1"})
	leader := registry.Precondition{Key: registry.LeaderKey,
		Modified: w.records(registry.Single(registry.LeaderKey))[0].Modified}
	return committer{store: w.store, leader: leader, log: w.log}
}

// TestOutdatedChangesAreHalvedAway writes a batch of which two changes are
// outdated: all others commit.
func TestOutdatedChangesAreHalvedAway(t *testing.T) {
	w := newWorld(t, "machine m1")
	k := w.committer()
	var changes []state.Change
	for i := range 100 {
		name := unit.Name(fmt.Sprintf("u%02d.service", i))
		c := state.Change{Unit: name, Machine: "m1", Note: "unit placed"}
		c.Put(registry.AssignmentKey("m1", name), &registry.Assignment{Target: registry.Target_LAUNCHED}, 0)
		changes = append(changes, c)
	}
	w.say("assigned m1 u17.service loaded\nassigned m1 u80.service loaded")
	o := k.commit(t.Context(), changes)
	if got := fmt.Sprint(o.undone); got != "[u17.service u80.service]" || o.deposed || len(o.written) == 0 {
		t.Fatalf("outcome %+v", o)
	}
	if n := len(w.records(registry.Prefix(registry.AssignmentsPrefix))); n != 100 {
		t.Fatalf("%d assignments, want 100", n)
	}
}

func TestBatchesStayWithinATransaction(t *testing.T) {
	var changes []state.Change
	for i := range 500 {
		c := state.Change{Unit: unit.Name(fmt.Sprintf("u%d.service", i)), Machine: registry.MachineID(fmt.Sprintf("m%d", i%3))}
		for n := range 1 + i%4 {
			c.Put(fmt.Sprintf("k/%d/%d", i, n), &registry.Pending{}, 0)
		}
		changes = append(changes, c)
	}
	if n := len(batches(changes, 100*registry.OpsMin)); n < len(changes)/registry.OpsMin {
		t.Errorf("few changes are in %d batches: each waits for all of its own", n)
	}
	machines, total := 0, 0
	for _, b := range batches(changes, registry.OpsMin) {
		guards, ops := 1, 0
		seen := map[registry.MachineID]bool{}
		for _, c := range b {
			guards, ops = guards+len(c.Preconditions), ops+len(c.Ops)
			seen[c.Machine] = true
		}
		machines, total = machines+len(seen), total+len(b)
		if guards > registry.OpsMin || ops > registry.OpsMin {
			t.Fatalf("a batch has %d guards and %d operations", guards, ops)
		}
	}
	if total != len(changes) || machines > len(batches(changes, registry.OpsMin))+2 {
		t.Fatalf("%d changes in batches, machines cut %d times", total, machines)
	}
}

// TestUnknownUnitsInParts: what is left of units that nobody knows any more is not
// forgotten when there is too much to be decided at once.
func TestUnknownUnitsInParts(t *testing.T) {
	w := newWorld(t, "machine m1")
	for i := range 4 {
		w.say(fmt.Sprintf("observed m1 u%d.service active past", i))
	}
	x := w.index(nil)
	x.part = 2
	w.feed(x, start)
	if got := len(x.decided(start)); got != 4 {
		t.Errorf("%d observations are collected, want 4", got)
	}
}

// belated is a store whose first write of an assignment gets no answer, and is
// carried out after the next one was.
type belated struct {
	registry.Store
	first func() error
	late  chan error
}

func (s *belated) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if !strings.HasPrefix(ops[0].Key, registry.AssignmentsPrefix) {
		return s.Store.Commit(ctx, preconditions, ops)
	}
	if s.first == nil {
		s.first = func() error {
			_, err := s.Store.Commit(context.Background(), preconditions, ops)
			return err
		}
		return 0, fmt.Errorf("write: %w", registry.ErrNoAnswer)
	}
	at, err := s.Store.Commit(ctx, preconditions, ops)
	s.late <- s.first()
	return at, err
}

// TestLateWriteIsRefused: a unit that may have been placed by a write without an
// answer, and is placed elsewhere then, doesn't come to run on both machines.
func TestLateWriteIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1 region=eu\nmachine m2 region=us")
		store := &belated{Store: w.store, late: make(chan error, 10)}
		e := w.run(store, "m1", nil)
		defer e.stop()
		w.say("unit a.service launched MachineMetadata=region=eu")
		synctest.Wait()
		w.say("unit a.service launched g2 MachineMetadata=region=us")
		time.Sleep(time.Minute)
		if err := <-store.late; !errors.Is(err, registry.ErrPrecondition) {
			t.Errorf("the late write: %v, want %v", err, registry.ErrPrecondition)
		}
		w.settles("m2/a.service launched")
	})
}

// TestNothingIsDecidedBesideAnUnsureWrite: a unit that may be on its way to a
// machine isn't forgotten when the next ones are decided, which may conflict with it.
func TestNothingIsDecidedBesideAnUnsureWrite(t *testing.T) {
	w := newWorld(t, "machine m1\nunit a.service launched Conflicts=c.service\nunit b.service launched\nunit c.service launched")
	k := w.committer()
	x := w.index(nil)
	x.part = 1
	w.feed(x, start)
	store := &belated{Store: w.store, late: make(chan error, 10)}
	k.store = store
	r := &term{commit: k, own: map[registry.Revision]bool{}, undone: map[unit.Name]bool{}}
	next, deposed := r.act(t.Context(), x, start)
	if !r.unsure || deposed || next.After(start) {
		t.Errorf("unsure %v, deposed %v, goes on at %v", r.unsure, deposed, next)
	}
	if got := w.assignments(); got != "" || store.first == nil {
		t.Errorf("assignments are %q", got)
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
