package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestEnginesStayTrue lets whole engines follow and lead a registry in which much
// goes wrong. Afterwards each knows what a newly started engine knows, and no
// more.
//
//test:norace it computes for long; TestCluster of package sim shows whole engines to the detector
func TestEnginesStayTrue(t *testing.T) {
	seeds.Each(t, 60, func(t *testing.T, seed uint64) {
		o := newOrdeal(t, seed)
		defer o.end()
		for range 4 {
			o.upset()
			o.calm()
			o.compare()
		}
		o.destroy()
	})
}

// ordeal is a world with two engines, and what happened to it.
type ordeal struct {
	*world
	r       *rand.Rand
	seed    uint64
	said    strings.Builder
	stores  []*unsure
	engines []running
	files   map[string][]byte // that were deleted, and will come back
}

// unsure is a store in which some commits get no answer, whether or not they are carried out.
type unsure struct {
	registry.Store
	calm atomic.Bool

	mu    sync.Mutex
	fates *rand.Rand
}

func (s *unsure) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	s.mu.Lock()
	fate := s.fates.IntN(10)
	s.mu.Unlock()
	if s.calm.Load() || fate > 1 {
		return s.Store.Commit(ctx, preconditions, ops)
	}
	if fate == 1 {
		_, _ = s.Store.Commit(ctx, preconditions, ops)
	}
	return 0, fmt.Errorf("write: %w", registry.ErrNoAnswer)
}

func newOrdeal(t *testing.T, seed uint64) *ordeal {
	o := &ordeal{world: newWorld(t, ""), r: rand.New(rand.NewPCG(seed, 31)), seed: seed, files: map[string][]byte{}}
	for i := range 2 {
		o.stores = append(o.stores, &unsure{Store: o.store, fates: rand.New(rand.NewPCG(seed, uint64(i)))})
		o.engines = append(o.engines, o.run(o.stores[i], registry.MachineID(fmt.Sprint("m", i)), nil))
	}
	return o
}

func (o *ordeal) end() {
	for _, e := range o.engines {
		e.stop()
	}
}

func (o *ordeal) story() string { return fmt.Sprintf("seed %d:\n%s", o.seed, o.said.String()) }

// upset changes the world, while machines do a part of what they are told.
func (o *ordeal) upset() {
	r := o.r
	for _, s := range o.stores {
		s.calm.Store(false)
	}
	for range 5 {
		text := randomSentences(r) + nastySentences(r)
		o.said.WriteString(text)
		o.say(text)
		for range r.IntN(4) {
			o.workOn(func() bool { return r.IntN(2) == 0 })
			time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
		}
		all := o.records(registry.Everything())
		if rec := all[r.IntN(len(all))]; r.IntN(2) == 0 && rec.Key != registry.ClusterKey {
			fmt.Fprintf(&o.said, "deleted %s\n", rec.Key)
			o.remove(rec.Key)
			if strings.HasPrefix(rec.Key, registry.FilesPrefix) {
				o.files[rec.Key] = rec.Value
			}
		}
		switch i := r.IntN(2); r.IntN(8) {
		case 0:
			o.store.Compact(1 << 60)
		case 1:
			o.store.Cut()
			time.Sleep(20 * time.Second)
			o.store.Heal()
		case 2:
			fmt.Fprintf(&o.said, "engine %d begins again\n", i)
			o.engines[i].stop()
			o.engines[i] = o.run(o.stores[i], registry.MachineID(fmt.Sprint("m", i)), nil)
		}
	}
}

// calm mends what only an operator, or a machine that returns, can mend, and lets
// all work until nothing is left to do.
func (o *ordeal) calm() {
	o.t.Helper()
	for _, rec := range o.records(registry.Prefix(registry.UnitsPrefix)) {
		if _, err := registry.Decode[registry.Unit](rec); err != nil {
			o.say("unit " + strings.TrimPrefix(rec.Key, registry.UnitsPrefix) + " launched g2000")
		}
	}
	for _, rec := range o.records(registry.Prefix(registry.AlivePrefix)) {
		o.remove(registry.AwayKey(registry.MachineID(strings.TrimPrefix(rec.Key, registry.AlivePrefix))))
	}
	for key, value := range o.files {
		o.commit(registry.Op{Key: key, Value: value})
	}
	clear(o.files)
	for _, s := range o.stores {
		s.calm.Store(true)
	}
	for range 50 {
		time.Sleep(time.Hour)
		synctest.Wait()
		if !machinesWork(o.world) {
			return
		}
	}
	o.t.Fatalf("it never settles; %s", o.story())
}

// compare compares the engines with one that begins now, and the world with what
// is wanted of it.
func (o *ordeal) compare() {
	o.t.Helper()
	fresh := o.index(nil)
	o.known = map[string]registry.Revision{}
	before := time.Now().Add(-24 * time.Hour)
	o.feed(fresh, before)
	fresh.judgeMachines(before) // since then it has waited for those that are missing
	fresh.followAsStandby(time.Now())
	want := fresh.describe()
	for i, e := range o.engines {
		err := e.Inspect(o.t.Context(), func(*placement.Cluster) {
			if got := e.loop.index.describe(); got != want {
				o.t.Errorf("engine %d, which leads: %v, knows\n%s\nwant\n%s\n%s", i, e.Leading(), without(got, want), without(want, got), o.story())
			}
		})
		if err != nil {
			o.t.Error(err)
		}
	}
	checkGoal(o.t, o.world, o.story())
	if o.t.Failed() {
		o.t.FailNow()
	}
}

// destroy destroys all units, and looks at what the engines still know of any.
func (o *ordeal) destroy() {
	o.t.Helper()
	for i := range 4 {
		o.say(fmt.Sprintf("machine m%d", i))
	}
	for _, prefix := range []string{registry.UnitsPrefix, registry.PendingPrefix, registry.AssignmentsPrefix, registry.ObservedPrefix} {
		for _, rec := range o.records(registry.Prefix(prefix)) {
			if name := strings.TrimPrefix(rec.Key, registry.UnitsPrefix); name != rec.Key {
				o.say("unit " + name + " gone g3000")
			} else {
				o.remove(rec.Key)
			}
		}
	}
	o.calm()
	for i, e := range o.engines {
		err := e.Inspect(o.t.Context(), func(*placement.Cluster) {
			x := e.loop.index
			for what, n := range map[string]int{
				"due": len(x.Queue.Due), "unplaced": len(x.Queue.Unplaced), "globals": len(x.Queue.Globals), "lacking": len(x.Files.Lacking), "unused": len(x.Files.Unused),
				"files": len(x.Files.ByHash), "taken": len(x.refusals.byMachine), "absent": len(x.refusals.absent), "required": len(x.Queue.Resync), "kept": len(x.Queue.Kept), "heard": len(x.Records.Reported), "strays": len(x.Records.Strays),
				"pended": len(x.Records.Pended), "trouble": len(x.Records.Trouble), "unfit": len(x.refusals.unfit), "unreadable": len(x.Records.Unreadable),
			} {
				if n > 0 {
					o.t.Errorf("engine %d, which leads: %v, still keeps %d of %s; seed %d", i, e.Leading(), n, what, o.seed)
				}
			}
		})
		if err != nil {
			o.t.Error(err)
		}
	}
}

func nastySentences(r *rand.Rand) string {
	var b strings.Builder
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	for range r.IntN(4) {
		m, u, g := fmt.Sprint("m", r.IntN(4)), fmt.Sprintf("u%d.service", r.IntN(8)), fmt.Sprint("g", r.IntN(1000))
		fmt.Fprintln(&b, pick(
			"garbage units/"+u,
			"garbage assignments/"+m+"/"+u,
			"garbage observed/"+m+"/"+u,
			"garbage pending/"+u,
			"removed "+m,
			"assigned "+m+" "+u+" launched "+g,
			"observed "+m+" "+u+" active unclaimed",
			"observed "+m+" "+u+" inactive "+g+" reason="+registry.RefusalReason(pick(registry.RuleNameTaken, registry.RuleUnfit), "x"),
			"observed "+m+" "+u+" inactive "+g+" reason="+registry.RefusalReason(registry.RuleMissing, fmt.Sprintf("u%d.service", r.IntN(8))),
			"unit "+u+" launched "+g+" After="+fmt.Sprintf("w%d.service", r.IntN(8)),
			"unit "+u+" launched "+g+" wish:"+m,
			"unit w@"+u+" launched "+g+" MinAvailable=1 Spread=region",
			pick("away ", "shutdown ", "confirmed ", "drain ", "restore ")+m,
		))
	}
	return b.String()
}

// describe puts what an index knows in words, except for what machines said long ago.
func (x *index) describe() string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for i := range 16 {
		name := unit.Name(fmt.Sprintf("u%d.service", i%8))
		if i >= 8 {
			name = "w@" + name
		}
		u, places := x.Cluster.Unit(name), x.Cluster.Places(name)
		if _, known := x.Cluster.Standing(name); known || len(places) > 0 {
			add("%s drawn %v", name, u.Drawn)
			add("%s wanted %v launched %v active %v changed %v running on %v wish %q on %v",
				name, u.Wanted, u.Launched, u.Active, u.Changed, u.Running, u.MoveTo, places)
		}
		if u.Wanted {
			add("%s asks %v %v %v %v, reached %v, of %s", name, u.Requires, u.Options.MachineOf, u.Options.Conflicts, u.Options.Requirements, u.Reached, u.Source)
		}
	}
	for id, m := range x.Machines.ByID {
		add("machine %s registered %v living %v away %v strays %v", id, m.Registered(), m.Living, m.Away != nil, state.SortedKeys(m.Strays))
	}
	for h, f := range x.Files.ByHash {
		add("file %s there %v used %v", h.Short(), f.Modified != 0, f.Refs > 0)
	}
	add("strays %v pended %v trouble %v globals %v", x.Records.Strays, x.Records.Pended, x.Records.Trouble, x.Queue.Globals)
	add("%d heard of, %d dirty", len(x.Records.Reported), len(x.Queue.Dirty))
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// without is text without the lines that other has, too.
func without(text, other string) string {
	has := strings.Split(other, "\n")
	return strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return slices.Contains(has, line) }), "\n")
}
