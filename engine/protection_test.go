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
	"github.com/clusterd/clusterd/registry/feature"
)

// In these tests a plain machine has 0.2, one with set-names has 0.3, and a current one has this release.

// A feature of this release is one row. Its key restarts no unit.
var _ = feature.Define(feature.Row{Name: "a trial", Since: feature.Current, Of: feature.Host | feature.Standby,
	AskedBy: func(u feature.Unit) bool { return u.Options.Priority == 73 }})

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
		all = append(all, fmt.Sprintf("%s g%d", strings.TrimSuffix(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix), ".service"), a.Generation))
	}
	return strings.Join(all, ", ")
}

func TestProtectedUnitsAvoidOlderMachines(t *testing.T) {
	const (
		rule  = "trust docker.io/shop/*\n"
		web   = "unit web.service launched Image=shop/web"
		mixed = "machine m1\nmachine m2 current\n"
		onOld = "machine m1\n" + web
		next  = web + ":2 g2 was:Image=shop/web"

		trial = web + " Priority=73"
		older = "machine m1 previous\n"
		both  = older + "machine m2 current\n"
	)
	for _, tt := range []struct {
		about string
		steps []string
		want  string
	}{
		{"a new unit", []string{mixed + rule + web}, "m2/web g1"},
		{"another image", []string{mixed + rule + "unit web.service launched Image=busybox"}, "m1/web g1"},
		{"no other machine", []string{rule + onOld}, ""},
		{"until it is upgraded", []string{rule + onOld, "machine m1 current"}, "m1/web g1"},
		{"or the rule is removed", []string{rule + onOld, "trust"}, "m1/web g1"},
		{"a pinned unit", []string{mixed + rule + web + " MachineID=m1"}, ""},
		{"a job", []string{rule + onOld + " Type=oneshot"}, ""},
		{"a global unit", []string{mixed + rule + web + " Global=yes"}, "m2/web g1"},
		{"a machine that joins later", []string{"machine m2 current\n" + rule + web + " Global=yes", "machine m1"}, "m2/web g1"},
		{"a failover", []string{mixed + "machine m3\n" + rule + web, "dies m2\nconfirmed m2"}, "m2/web g1"},
		{"a failover after a later rule", []string{"machine m2 current\n" + web, "machine m1\nmachine m3 current", rule, "dies m2\nconfirmed m2"}, "m3/web g1"},
		{"a drain", []string{mixed + rule + web, "drain m2"}, "m2/web g1"},
		{"a move", []string{mixed + rule + web, web + " wish:m1"}, "m2/web g1"},
		{"a required unit", []string{mixed + rule + "unit web.service inactive Image=shop/web\nunit a.service launched Requires=web.service"}, "m2/a g1, m2/web g1"},
		{"a handler", []string{mixed + rule + "unit web.service inactive Image=shop/web\nunit a.service launched Global=yes OnFailure=web.service"}, "m1/a g1, m2/a g1, m2/web g1"},
		{"0.3 has signatures", []string{"machine m1 set-names\n" + rule + web}, "m1/web g1"},
		{"but no patterns of signers", []string{"machine m1 set-names\ntrust ** *@example.org\n" + web}, ""},
		{"a deployer's unit", []string{mixed + "deployed shop\nunit web.service launched set:shop"}, "m2/web g1"},
		{"an instance of its template", []string{mixed + "deployed shop\nunit web@.service inactive set:shop\nunit web@1.service launched"}, "m2/web@1 g1"},
		{"another set's", []string{mixed + "deployed blog\nunit web.service launched set:shop"}, "m1/web g1"},

		{"a new rule stops nothing", []string{onOld, mixed + rule}, "m1/web g1"},
		{"nor a global unit", []string{onOld + " Global=yes", mixed + rule}, "m1/web g1, m2/web g1"},
		{"nor a handler", []string{"machine m1\nunit web.service inactive Image=shop/web\nunit a.service launched OnFailure=web.service", rule}, "m1/a g1, m1/web g1"},
		{"nor does a downgrade", []string{"machine m1 current\n" + rule + web, mixed}, "m1/web g1"},
		{"nor a restore", []string{mixed + rule + web + "\nrestored\nobserved m1 web.service active unclaimed"}, "m1/web g1"},
		{"the version there restarts", []string{onOld, mixed + rule, web + " g2"}, "m1/web g2"},
		{"and is destroyed", []string{onOld, rule, "unit web.service gone g2 Image=shop/web"}, ""},

		{"an update moves", []string{onOld, mixed + rule, next}, "m2/web g2"},
		{"also after a downgrade", []string{"machine m1 current\n" + rule + web, mixed, next}, "m2/web g2"},
		{"also to the first signed image", []string{"machine m1\nunit web.service launched Image=busybox", mixed + rule, web + " g2 was:Image=busybox"}, "m2/web g2"},
		{"also of the digest alone", []string{onOld + " digest:1", mixed + rule, web + " g2 digest:2 was:Image=shop/web"}, "m2/web g2"},
		{"or is rolled back", []string{onOld, rule, next}, "m1/web g3"},
		{"or waits", []string{onOld + " digest:1", rule, web + " g2 digest:2"}, "m1/web g1"},
		{"also for a machine that is away", []string{onOld, mixed + "machine m3 current\n" + rule, "dies m1\n" + web + ":2 g2"}, "m1/web g1"},
		{"a global unit leaves", []string{onOld + " Global=yes", mixed + rule, web + ":2 g2 Global=yes"}, "m2/web g2"},
		{"an update to another image stays", []string{onOld, mixed + rule, "unit web.service launched g2 Image=busybox was:Image=shop/web"}, "m1/web g2"},

		{"a text's feature", []string{both + trial}, "m2/web g1"},
		{"waits for a machine", []string{older + trial}, ""},
		{"and for its upgrade", []string{older + trial, "machine m1 current"}, "m1/web g1"},
		{"runs on after a downgrade", []string{"machine m1 current\n" + trial, both}, "m1/web g1"},
		{"as does a route", []string{"machine m1 current\n" + web + " Route=a.org", "machine m1"}, "m1/web g1"},
		{"until another machine takes it", []string{"machine m1 current\n" + web + " Route=a.org", mixed}, "m2/web g1"},
		{"moves when it is added", []string{older + web, both, trial + " g2 was:Image=shop/web"}, "m2/web g2"},
		{"or is taken back", []string{older + web, trial + " g2 was:Image=shop/web"}, "m1/web g3"},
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

// Whatever happens, no pass gives an older machine a version of a signed image that it doesn't have.
func TestOlderMachinesNeverGetAProtectedVersion(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(words ...string) string { return words[random.IntN(len(words))] }
		w := newWorld(t, "trust **\nmachine m1\nmachine m2 current\nmachine m3 current")
		x, old, had := w.index(nil), map[string]bool{"m1": true}, map[string]string{}
		for i := range 60 {
			m := pick("m1", "m2", "m3")
			switch random.IntN(4) {
			case 0:
				release := pick("", "current")
				old[m] = release == ""
				w.say("machine " + m + " " + release)
			case 1:
				w.say(pick("dies ", "drain ", "restore ", "away ") + m)
			case 2:
				w.say(fmt.Sprintf("unit %s.service %s g%d Image=app:%d %s %s", pick("a", "b", "c"), pick("launched", "launched", "loaded", "inactive"), i+1, i,
					pick("", "Global=yes", "MachineID="+m, "wish:"+m, "Requires=c.service", "OnFailure=c.service", "MachineOf=c.service", "Replaces=c.service"),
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
					t.Fatalf("seed %d, step %d: %s is new on an older machine:\n%s", seed, i, rec.Key, written)
				}
			}
			had = has
			w.workOn(func() bool { return random.IntN(3) > 0 })
		}
	}
}

func TestExplainNamesAnIgnoredProtection(t *testing.T) {
	w := newWorld(t, "trust ** *@example.org\ndeployed shop\nmachine m1\nmachine m2 set-names\nunit web.service launched set:shop Image=app")
	x := w.index(nil)
	w.feed(x, start)
	pending := w.carryOut(x.decided(start))
	e, _ := x.Cluster.ExplainUnit("web.service")
	for i, ignored := range []string{"signatures and confinement and patterns of signers", "patterns of signers"} {
		detail := "is too old for " + ignored + ": it needs an upgrade to clusterd 0.4"
		want := placement.Problem{Rule: placement.RuleProtection, Detail: detail}
		if got := e.Machines[i].Problems; len(got) != 1 || got[0] != want || !strings.Contains(pending, want.Detail) {
			t.Errorf("want %v; explain has %v, and the record is %s", want, got, pending)
		}
	}
	if e.Change == nil || e.Change.String() != "upgrade clusterd on m1" {
		t.Errorf("what would help: %v", e.Change)
	}
	needs := x.Cluster.ProtectionsOf("new.service", []byte("[Container]\nImage=app\n"))
	if needs != feature.Signatures|feature.IdentityPatterns {
		t.Errorf("in a dry run, a new unit needs %q", needs)
	}
}

func TestAnOlderLeaderIsReplacedOnlyForAProtection(t *testing.T) {
	for _, tt := range []struct {
		about, given string
		replaced     bool
	}{
		{"nothing is protected", "machine m1", false},
		{"0.2 and a rule", "machine m1\ntrust **", true},
		{"0.2 and a deployer", "machine m1\ndeployed shop", true},
		{"0.2 and a limit", "machine m1\nlimit shop 1G", true},
		{"0.3 enforces all three", "machine m1 set-names\ntrust **\ndeployed shop\nlimit shop 1G", false},
		{"but doesn't avoid 0.2", "machine m1 set-names\nmachine m3\ntrust **", true},
		{"which needs no limits", "machine m1 set-names\nmachine m3\nlimit shop 1G", false},
		{"0.2 and a receiver", "machine m1\ngarbage " + registry.ReceiverKey("ops"), true},
		{"0.3 and a schedule", "machine m1 set-names\ngarbage " + registry.BackupScheduleKey, true},
		{"a removed machine replaces nobody", "garbage " + registry.RemovedKey("m2") + "\nmachine m1\ntrust **", false},
	} {
		t.Run(tt.about, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "machine m2 current")
				release := feature.Number(2)
				if strings.Contains(tt.given, "m1 set-names") {
					release = 3
				}
				me := release.Candidate("m1", "")
				older, err := registry.Campaign(t.Context(), w.store, me, 10*time.Second, time.Second, w.log)
				must(t, err)
				defer func() { must(t, older.Resign(t.Context())) }()
				e := w.run(w.store, "m2", nil)
				defer e.stop()
				w.elapse(2)
				w.say(tt.given)
				w.elapse(2)
				_, err = w.store.Commit(t.Context(), []registry.Guard{older.Guard()}, []registry.Op{{Key: "events/1"}})
				if e.leading.Load() != tt.replaced || (err != nil) != tt.replaced {
					t.Errorf("the new engine leads: %v; the older one's write: %v", e.leading.Load(), err)
				}
			})
		})
	}
}

// A new digest alone does not change the file by which an instance is placed.
func TestInstancesLeaveAnOlderMachineOneAtATime(t *testing.T) {
	instances := func(words string) (text string) {
		for i := range 3 {
			text += fmt.Sprintf("unit web@%d.service launched %s\n", i, words)
		}
		return text
	}
	for _, update := range []string{"Image=shop/web:2", "Image=shop/web digest:2"} {
		w := newWorld(t, "machine m1\n"+instances("Image=shop/web"))
		x, moved := w.index(nil), 0
		for second := range 120 {
			if second == 5 {
				w.say("machine m2 current\ntrust **\n" + instances(update+" g2 was:Image=shop/web"))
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
		if got, want := w.versions(), "m2/web@0 g2, m2/web@1 g2, m2/web@2 g2"; got != want {
			t.Errorf("%s: assignments are %q, want %q", update, got, want)
		}
	}
}

func TestOneOfTwoEnginesReplacesEachOlderLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "machine m1\nmachine m2 current\nmachine m3 current\ntrust **")
		a, b := w.run(w.store, "m2", nil), w.run(w.store, "m3", nil)
		defer a.stop()
		defer b.stop()
		for election := range 5 {
			for range 100 { // until the older machine wins
				w.remove(registry.LeaderKey)
				won := registry.Op{Key: registry.LeaderKey, Value: registry.Encode(&registry.Leader{Machine: "m1"})}
				if _, err := w.store.Commit(t.Context(), []registry.Guard{{Key: won.Key}}, []registry.Op{won}); err == nil {
					break
				}
			}
			w.elapse(2)
			elected := w.records(registry.Single(registry.LeaderKey))[0].Created
			w.elapse(20)
			stayed := w.records(registry.Single(registry.LeaderKey))[0].Created == elected
			if a.leading.Load() == b.leading.Load() || !stayed {
				t.Fatalf("election %d: m2 leads: %v, m3 leads: %v, the leader stayed: %v", election, a.leading.Load(), b.leading.Load(), stayed)
			}
		}
	})
}
