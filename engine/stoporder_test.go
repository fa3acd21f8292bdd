package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// teardown is a running set on two machines, which report only when a test says so.
type teardown struct {
	*world
	x   *index
	now time.Time
}

// newTeardown takes units as "NAME OPTION...", with the rest of their files after a bar.
func newTeardown(t *testing.T, units ...string) *teardown {
	w := &teardown{world: newWorld(t, "machine m1\nmachine m2"), now: start}
	for _, u := range units {
		sentence, more, _ := strings.Cut(u, "|")
		words := strings.Fields(sentence)
		w.unit(words[0]+".service", "launched", append([]string{"set:shop"}, words[1:]...))
		w.extendFile(unit.Name(words[0]+".service"), strings.ReplaceAll(more, " ", "\n"))
	}
	w.x = w.index(nil)
	for range units {
		w.settle()
		w.eachAssignment(func(m registry.MachineID, name unit.Name, _ *registry.Assignment) { w.observed(m, name, "active", nil) })
	}
	w.settle()
	return w
}

func (w *teardown) settle() {
	for range 5 {
		w.feed(w.x, w.now)
		w.carryOut(w.x.decided(w.now))
	}
}

func (w *teardown) eachAssignment(do func(registry.MachineID, unit.Name, *registry.Assignment)) {
	for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
		m, name, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
		a, err := registry.Decode[registry.Assignment](rec)
		must(w.t, err)
		do(m, name, a)
	}
}

func (w *teardown) ask(to, names string) {
	for name := range strings.FieldsSeq(names) {
		u := w.lookUp(name + ".service")
		if u.Generation++; u.Target == registry.Target_GONE {
			u.RestartGeneration = u.Generation
		}
		u.Target = target(w.t, to)
		w.put(registry.UnitKey(unit.Name(name+".service")), u)
	}
}

// eachOrder visits the assignments that machines have yet to carry out.
func (w *teardown) eachOrder(do func(registry.MachineID, unit.Name, *registry.Assignment)) {
	w.eachAssignment(func(m registry.MachineID, name unit.Name, a *registry.Assignment) {
		if a.Target == registry.Target_GONE || w.x.Records.Unit(name).Observed.At(m).GetGeneration() < a.Generation {
			do(m, name, a)
		}
	})
}

func (w *teardown) expectOrders(want string) {
	w.t.Helper()
	w.settle()
	var names []string
	w.eachOrder(func(_ registry.MachineID, name unit.Name, _ *registry.Assignment) {
		names = append(names, strings.TrimSuffix(string(name), ".service"))
	})
	slices.Sort(names)
	if got := strings.Join(slices.Compact(names), " "); got != want {
		w.t.Fatalf("machines have orders for %q, want %q", got, want)
	}
}

// expectWaves lets the machines stop the units of one wave after the other.
func (w *teardown) expectWaves(waves string) {
	w.t.Helper()
	for wave := range strings.SplitSeq(waves, "; ") {
		w.expectOrders(wave)
		w.eachOrder(func(m registry.MachineID, name unit.Name, a *registry.Assignment) {
			w.put(registry.ObservedKey(m, name), &registry.Observed{
				Active: "inactive", File: a.File, Generation: a.Generation, Incarnation: "boot1", Gone: a.Target == registry.Target_GONE,
			})
		})
	}
}

const afterDB = "|[Unit] After=db.service"

func TestSetStopsInReverseOrder(t *testing.T) {
	for _, c := range []struct {
		name  string
		units []string
		waves string
	}{
		{"no order", []string{"a", "b"}, "a b"},
		{"a chain", []string{"db", "api" + afterDB, "web|[Unit] After=api.service", "other"}, "other web; api; db"},
		{"Before", []string{"db|[Unit] Before=web.service", "web"}, "web; db"},
		{"the cluster's After", []string{"db", "web After=db.service"}, "web; db"},
		{"Requires", []string{"db", "web Requires=db.service"}, "web; db"},
		{"a follower", []string{"db MachineOf=web.service", "web" + afterDB}, "web; db"},
		{"instances", []string{"db", "web@1" + afterDB, "web@2" + afterDB}, "web@1 web@2; db"},
		{"pairs of instances", []string{"db@1", "db@2", "web@1|[Unit] After=db@%i.service"}, "db@2 web@1; db@1"},
		{"global units", []string{"db Global=yes", "web Global=yes" + afterDB}, "web; db"},
		{"a cycle", []string{"db|[Unit] After=api.service", "api" + afterDB, "web" + afterDB}, "web; db; api"},
		{"another set", []string{"db", "web set:other" + afterDB}, "db web"},
	} {
		for _, to := range []string{"loaded", "inactive", "gone"} {
			t.Run(c.name+" "+to, func(t *testing.T) {
				w := newTeardown(t, c.units...)
				w.ask(to, strings.ReplaceAll(c.waves, ";", ""))
				w.expectWaves(c.waves + "; ")
			})
		}
	}
}

func TestStopAwaitsNoUnitThatStays(t *testing.T) {
	w := newTeardown(t, "db", "web"+afterDB)
	w.ask("gone", "db")
	w.expectOrders("db")
}

func TestStopOrderLeadsThroughAFinishedJob(t *testing.T) {
	for _, to := range []string{"loaded", "gone"} {
		w := newTeardown(t, "db", "migrate MachineID=m1 Type=oneshot"+afterDB, "web|[Unit] After=migrate.service")
		w.say("observed m1 migrate.service inactive")
		w.settle()
		w.ask(to, "db migrate web")
		w.expectWaves("web; db migrate")
	}
}

func TestStopOrderIncludesScaledInstances(t *testing.T) {
	w := newTeardown(t, "db", "web@1 set:"+afterDB)
	w.say("unit web@.service inactive set:shop")
	w.ask("gone", "db web@ web@1")
	w.expectOrders("web@1")
	w.say("machine m3") // the template is gone by now
	w.expectWaves("web@1; db")
}

func TestStopAwaitsNoDeadMachine(t *testing.T) {
	w := newTeardown(t, "db MachineID=m1", "web MachineID=m2"+afterDB)
	w.ask("gone", "db web")
	w.expectOrders("web")
	w.say("dies m2")
	w.expectOrders("db web")
}

func TestStopAwaitsHangingUnitsForALimitedTime(t *testing.T) {
	for timeout, limit := range map[string]time.Duration{"": 2 * time.Minute, "0": time.Hour, "10min": 12 * time.Minute, "infinity": time.Hour} {
		file := "|[Unit] After=api.service [Service] TimeoutStopSec=" + timeout
		w := newTeardown(t, "db", "api"+afterDB, "web@1"+file, "web@2"+file)
		w.ask("gone", "db api web@1 web@2")
		w.settle()
		w.now = start.Add(limit - time.Second)
		w.expectOrders("web@1 web@2")
		if w.now = w.x.deadline(w.now); !w.now.Equal(start.Add(limit)) {
			t.Fatalf("%q: the next pass is after %v, want %v", timeout, w.now.Sub(start), limit)
		}
		w.expectOrders("api web@1 web@2") // api gets its own time
	}
}

func TestNextLeaderKeepsTheStopOrder(t *testing.T) {
	w := newTeardown(t, "db", "web"+afterDB)
	w.ask("loaded", "db web")
	w.expectOrders("web")
	w.x = w.index(nil)
	clear(w.known)
	w.expectWaves("web; db")
}

func TestApplyAfterDestroyKeepsTheStopOrder(t *testing.T) {
	w := newTeardown(t, "db", "web"+afterDB)
	w.ask("gone", "db web")
	w.expectOrders("web")
	w.ask("launched", "db")
	w.ask("loaded", "web")
	w.expectWaves("web; db")
}

func TestDestroyedSetKeepsItsOverlayWhileItStops(t *testing.T) {
	const member = " Network=shop.network"
	w := newTeardown(t, "shop-network Driver=overlay", "db"+member, "web"+member+afterDB)
	hasAddress := func() bool {
		return slices.ContainsFunc(w.records(registry.Prefix(registry.NetworksPrefix)), func(rec registry.Record) bool { return strings.HasSuffix(rec.Key, "/db") })
	}
	w.ask("gone", "shop-network db web")
	if w.expectOrders("web"); !hasAddress() {
		t.Error("db has lost its address while web stops")
	}
	if w.expectWaves("web; db; shop-network; "); hasAddress() {
		t.Error("db still has its address")
	}
}

// Their After= is for updates. One after the other, each would use up its own grace period.
func TestReplicasOfAComposeServiceStopTogether(t *testing.T) {
	const web = " [X-Compose] Service=web"
	w := newTeardown(t, "db|[X-Compose] Service=db", "web-1"+afterDB+web, "web-2"+afterDB+" After=web-1.service"+web)
	w.ask("gone", "db web-1 web-2")
	w.expectWaves("web-1 web-2; db; ")
}

func TestHeldUnitThatIsWantedAgainFailsOver(t *testing.T) {
	w := newTeardown(t, "db", "web MachineID=m2"+afterDB)
	w.ask("gone", "db web")
	w.expectOrders("web")
	w.ask("launched", "db")
	w.expectOrders("web")
	w.say("dies m1")
	w.settle()
	w.now = start.Add(time.Minute)
	if w.settle(); !w.x.Records.Unit("db.service").Assigned.At("m2").Live() {
		t.Error("db stays on its dead machine")
	}
}

func TestSuccessorAwaitsAHeldUnit(t *testing.T) {
	for _, part := range []int{0, 1} { // in a large pass, the successor may be decided first
		w := newTeardown(t, "db MachineID=m1 Volume=books", "web MachineID=m2"+afterDB)
		w.say("volume m1 books db.service")
		w.x.part = part
		w.ask("gone", "db web")
		w.say("unit copy.service launched MachineID=m1 Volume=books")
		w.expectOrders("web")
		w.x = w.index(nil)
		clear(w.known)
		w.expectWaves("web; db; copy")
	}
}

func TestStopOrderLeadsThroughADeadMachine(t *testing.T) {
	w := newTeardown(t, "db MachineID=m1", "api MachineID=m2"+afterDB, "web MachineID=m1|[Unit] After=api.service")
	w.ask("gone", "db api web")
	w.expectOrders("web")
	w.say("dies m2")
	w.expectWaves("web; api db")
}
