package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// elapse lets the engine and the machines work for some seconds.
func (w *world) elapse(seconds int) {
	for range seconds {
		for range 20 {
			if synctest.Wait(); !machinesWork(w) {
				break
			}
		}
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

// versions lists the assignments with their generations.
func (w *world) versions() string {
	var all []string
	for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
		a, err := registry.Decode[registry.Assignment](rec)
		must(w.t, err)
		name := strings.TrimSuffix(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix), ".service")
		all = append(all, fmt.Sprintf("%s g%d", name, a.Generation))
	}
	return strings.Join(all, ", ")
}

func TestOutdatedMachinesGetNothingNew(t *testing.T) {
	const (
		minVersion = "floor\n"
		web        = "unit web.service launched Image=shop/web"
		mixed      = "machine m1 previous\nmachine m2\n"
		onOld      = "machine m1 previous\n" + web
		next       = web + ":2 g2 was:Image=shop/web"
		handler    = "unit web.service inactive Image=shop/web\nunit a.service launched OnFailure=web.service"
	)
	for _, tt := range []struct {
		about string
		steps []string
		want  string
	}{
		{"before the floor rises, the previous release will do", []string{mixed + web, next}, "m1/web g2"},
		{"but no earlier one", []string{"machine m1 ancient\nmachine m2\n" + web}, "m2/web g1"},
		{"a new unit", []string{mixed + minVersion + web}, "m2/web g1"},
		{"one that comes with the floor", []string{mixed, minVersion + web}, "m2/web g1"},
		{"no other machine", []string{minVersion + onOld}, ""},
		{"until it is upgraded", []string{minVersion + onOld, "machine m1"}, "m1/web g1"},
		{"a pinned unit", []string{mixed + minVersion + web + " MachineID=m1"}, ""},
		{"a job", []string{minVersion + onOld + " Type=oneshot"}, ""},
		{"a global unit", []string{mixed + minVersion + web + " Global=yes"}, "m2/web g1"},
		{"a machine that returns later", []string{"machine m2\n" + minVersion + web + " Global=yes", mixed}, "m2/web g1"},
		{"a failover", []string{mixed + "machine m3\n" + minVersion + web, "dies m2\nconfirmed m2"}, "m3/web g1"},
		{"a drain", []string{mixed + minVersion + web, "drain m2"}, "m2/web g1"},
		{"a move", []string{mixed + minVersion + web, web + " wish:m1"}, "m2/web g1"},
		{"a unit that follows one there", []string{onOld, minVersion + "unit a.service launched MachineOf=web.service"}, "m1/web g1"},
		{"a unit that requires one there", []string{onOld, minVersion + "unit a.service launched Requires=web.service"}, "m1/web g1"},
		{"a handler", []string{onOld, minVersion + "unit h.service inactive\n" + web + " g2 OnFailure=h.service"}, "m1/web g1"},

		{"the floor stops nothing", []string{onOld, mixed + minVersion}, "m1/web g1"},
		{"nor a global unit", []string{onOld + " Global=yes", mixed + minVersion}, "m1/web g1, m2/web g1"},
		{"nor a handler", []string{mixed + handler, minVersion}, "m1/a g1, m1/web g1"},
		{"nor does a downgrade", []string{"machine m1\n" + minVersion + web, mixed}, "m1/web g1"},
		{"nor a restore", []string{mixed + minVersion + web + "\nrestored\nobserved m1 web.service active unclaimed"}, "m1/web g1"},
		{"the version there restarts", []string{onOld, mixed + minVersion, web + " g2"}, "m1/web g2"},
		{"and is destroyed", []string{onOld, minVersion, "unit web.service gone g2 Image=shop/web"}, ""},
		{"a change that restarts nothing", []string{onOld, mixed + minVersion, web + " g2 Priority=1 was:Image=shop/web"}, "m1/web g2"},

		{"an update moves", []string{onOld, mixed + minVersion, next}, "m2/web g2"},
		{"also after a downgrade", []string{"machine m1\n" + minVersion + web, mixed, next}, "m2/web g2"},
		{"also of the digest alone", []string{onOld + " digest:1", mixed + minVersion, web + " g2 digest:2 was:Image=shop/web"}, "m2/web g2"},
		{"or is rolled back", []string{onOld, minVersion, next}, "m1/web g3"},
		{"or waits", []string{onOld + " digest:1", minVersion, web + " g2 digest:2"}, "m1/web g1"},
		{"until the upgrade", []string{onOld + " digest:1", minVersion, web + " g2 digest:2", "machine m1"}, "m1/web g2"},
		{"also for a machine that is away", []string{onOld, mixed + "machine m3\n" + minVersion, "dies m1\n" + web + ":2 g2"}, "m1/web g1"},
		{"a global unit leaves", []string{onOld + " Global=yes", mixed + minVersion, web + ":2 g2 Global=yes"}, "m2/web g2"},
	} {
		for _, newLeaders := range []bool{false, true} {
			t.Run(fmt.Sprint(tt.about, ", new leaders: ", newLeaders), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, tt.steps[0])
					e := w.run(w.store, "m9", nil)
					defer func() { e.stop() }()
					for _, given := range tt.steps[1:] {
						if w.elapse(2); newLeaders {
							e.stop()
							e = w.run(w.store, "m9", nil)
							synctest.Wait()
						}
						w.say(given)
					}
					if w.elapse(10); w.versions() != tt.want {
						t.Errorf("assignments are %q, want %q", w.versions(), tt.want)
					}
				})
			})
		}
	}
}

// Whatever happens, no pass gives an outdated machine a version that it doesn't have.
func TestOutdatedMachinesNeverGetANewVersion(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[random.IntN(len(words))] }
		w := newWorld(t, "floor\nmachine m1 previous\nmachine m2\nmachine m3")
		x := w.index(nil)
		old := map[string]bool{"m1": true}
		had := map[string]string{}
		for i := range 60 {
			m := pick("m1", "m2", "m3")
			switch random.IntN(4) {
			case 0:
				release := pick("", "previous")
				old[m] = release != ""
				w.say("machine " + m + " " + release)
			case 1:
				w.say(pick("dies ", "drain ", "restore ", "away ") + m)
			case 2:
				w.say(fmt.Sprintf("unit %s.service %s g%d Image=app:%d %s %s", pick("a", "b", "c"), pick("launched", "launched", "loaded", "inactive"), i+1, i,
					pick("", "Global=yes", "MachineID="+m, "wish:"+m, "Requires=c.service", "OnFailure=c.service",
						"MachineOf=c.service", "Replaces=c.service"),
					pick("", "was:Image=app")))
			}
			now := start.Add(time.Duration(i) * 10 * time.Second)
			w.feed(x, now)
			written := w.carryOut(x.decided(now))
			has := map[string]string{}
			for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
				if a, _ := registry.Decode[registry.Assignment](rec); a.Target != registry.Target_GONE {
					has[rec.Key] = a.File
				}
				if isNew := has[rec.Key] != "" && has[rec.Key] != had[rec.Key]; isNew && old[strings.Split(rec.Key, "/")[1]] {
					t.Fatalf("seed %d, step %d: %s is new on an outdated machine:\n%s", seed, i, rec.Key, written)
				}
			}
			had = has
			w.workOn(func() bool { return random.IntN(3) > 0 })
		}
	}
}

func TestWaitingUnitNamesTheOutdatedMachine(t *testing.T) {
	w := newWorld(t, "floor\nmachine m1 previous\nunit web.service launched")
	x := w.index(nil)
	w.feed(x, start)
	pending := w.carryOut(x.decided(start))
	e, _ := x.Cluster.ExplainUnit("web.service")
	detail := fmt.Sprintf("has clusterd %v, and gets nothing new until it is upgraded to %v", version.Previous, version.Current)
	want := placement.Problem{Rule: placement.RuleOutdated, Detail: detail}
	if got := e.Machines[0].Problems; len(got) != 1 || got[0] != want || !strings.Contains(pending, detail) {
		t.Errorf("want %v; explain has %v, and the record is %s", want, got, pending)
	}
	if e.Change == nil || e.Change.String() != "upgrade clusterd on m1" {
		t.Errorf("what would help: %v", e.Change)
	}
}

// A new digest alone does not change the file by which an instance is placed.
func TestInstancesLeaveAnOutdatedMachineOneAtATime(t *testing.T) {
	instances := func(words string) (text string) {
		for i := range 3 {
			text += fmt.Sprintf("unit web@%d.service launched %s\n", i, words)
		}
		return text
	}
	for _, update := range []string{"Image=shop/web:2", "Image=shop/web digest:2"} {
		w := newWorld(t, "machine m1 previous\n"+instances("Image=shop/web"))
		x := w.index(nil)
		moved := 0
		for second := range 120 {
			if second == 5 {
				w.say("machine m2\nfloor\n" + instances(update+" g2 was:Image=shop/web"))
			}
			now := start.Add(time.Duration(second) * time.Second)
			w.feed(x, now)
			written := w.carryOut(x.decided(now))
			machinesWork(w)
			before := moved
			if moved = strings.Count(w.versions(), "m2/"); moved > before+1 {
				t.Fatalf("%s: several instances move at once:\n%s", update, written)
			}
		}
		const want = "m2/web@0 g2, m2/web@1 g2, m2/web@2 g2"
		if got := w.versions(); got != want {
			t.Errorf("%s: assignments are %q, want %q", update, got, want)
		}
	}
}
