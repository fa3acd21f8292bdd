package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// websOnThree are three instances that run their first version.
const websOnThree = `
	machine m1
	machine m2
	machine m3
	unit web@1.service launched g1 Nice=1
	unit web@2.service launched g1 Nice=1
	unit web@3.service launched g1 Nice=1
	assigned m1 web@1.service launched g1
	assigned m2 web@2.service launched g1
	assigned m3 web@3.service launched g1
	observed m1 web@1.service active g1
	observed m2 web@2.service active g1
	observed m3 web@3.service active g1`

// another is another version for them all.
const another = `
	unit web@1.service launched g2 Nice=2 was:Nice=1
	unit web@2.service launched g2 Nice=2 was:Nice=1
	unit web@3.service launched g2 Nice=2 was:Nice=1`

func TestLateUpdateSparesAnInstanceThatServesByThen(t *testing.T) {
	for _, starting := range []string{"activating g1", "active g0 old"} {
		w := newWorld(t, websOnThree+"\nobserved m1 web@1.service "+starting+another)
		x := w.index(nil)
		w.feed(x, start)
		update := x.decided(start)[0]
		w.say(`observed m1 web@1.service active g1`)
		if _, err := w.store.Commit(t.Context(), update.Preconditions, update.Ops); !errors.Is(err,
			registry.ErrPrecondition) {
			t.Errorf("%s: %s: got %v, want a guard that fails", starting, w.tell(update), err)
		}
	}
}

// A fenced unit is reported like this after a restore, until its machine has its assignment again.
func TestReportFromBeforeTheAssignmentFailsNoVersion(t *testing.T) {
	story(t, nil,
		step{given: `machine m1
				unit db.service launched g2 Nice=2 was:Nice=1
				assigned m1 db.service launched g2
				observed m1 db.service inactive g2 unclaimed`,
			want: `put assignments/m1/db.service launched g2`}, // with the watch
		step{after: time.Minute},
		step{after: time.Minute, given: `observed m1 db.service active g2`},
		step{after: 2 * time.Minute, want: `put units/db.service`},
	)
}

func TestRollout(t *testing.T) {
	t.Run("instances change one after the other", func(t *testing.T) {
		story(t, nil,
			step{given: websOnThree},
			step{given: another, want: `put assignments/m1/web@1.service launched g2`},
			step{after: time.Second},
			step{after: 2 * time.Second, given: `observed m1 web@1.service active g2`},
			step{after: 11 * time.Second},
			step{after: 12 * time.Second, want: `put assignments/m2/web@2.service launched g2`},
			step{after: 13 * time.Second, given: `observed m2 web@2.service active g2`},
			step{after: 23 * time.Second, want: `put assignments/m3/web@3.service launched g2`},
			step{after: 24 * time.Second, given: `observed m3 web@3.service active g2`},
			step{after: 34 * time.Second, want: `put units/web@1.service + put units/web@2.service + put units/web@3.service`},
			step{after: 35 * time.Second},
			step{after: 40 * time.Second},
		)
	})
	t.Run("the template goes back with its instances", func(t *testing.T) {
		for template, want := range map[string]string{
			"Nice=2 was:Nice=1": " + put units/web@.service g3 again the text before: true",
			"Nice=3 was:Nice=2": "", // it was changed since
		} {
			story(t, nil,
				step{given: websOnThree},
				step{given: another + "\n\tunit web@.service inactive g2 " + template, want: `put assignments/m1/web@1.service launched g2`},
				step{after: time.Second, given: `observed m1 web@1.service failed g2 reason=exit-code`, want: `
					put units/web@1.service g3 taken back: web@1.service: exit-code + put units/web@2.service g3 taken back: web@1.service: exit-code + put units/web@3.service g3 taken back: web@1.service: exit-code` + want},
			)
		}
	})
	t.Run("one that ends brings the old version back", func(t *testing.T) {
		story(t, nil,
			step{given: websOnThree},
			step{given: another, want: `put assignments/m1/web@1.service launched g2`},
			step{after: time.Second, given: `observed m1 web@1.service active g2`},
			step{after: 11 * time.Second, want: `put assignments/m2/web@2.service launched g2`},
			step{after: 12 * time.Second, given: `observed m2 web@2.service failed g2 reason=exit-code`, want: `
				put units/web@1.service g3 taken back: web@2.service: exit-code + put units/web@2.service g3 taken back: web@2.service: exit-code + put units/web@3.service g3 taken back: web@2.service: exit-code`},
			step{after: 13 * time.Second, want: `
				put assignments/m2/web@2.service launched g3
				put assignments/m3/web@3.service launched g3`},
			step{after: 14 * time.Second, given: `observed m3 web@3.service active g3`},
			step{after: 15 * time.Second, given: `observed m2 web@2.service active g3`, want: `put assignments/m1/web@1.service launched g3`},
			step{after: 16 * time.Second, given: `observed m1 web@1.service active g3`},
			step{after: 40 * time.Second},
		)
	})
	t.Run("a single unit changes at once, and has its old version back if it was started again by itself", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit db.service launched g1 Nice=1
				assigned m1 db.service launched g1
				observed m1 db.service active g1`},
			step{given: `unit db.service launched g2 Nice=2 was:Nice=1`, want: `put assignments/m1/db.service launched g2`},
			step{after: time.Second, given: `observed m1 db.service active g2`},
			step{after: 9 * time.Second, given: `observed m1 db.service active g2 restarts=1`, want: `put units/db.service g3 taken back: db.service: pin:exited`},
			step{after: 9 * time.Second, want: `put assignments/m1/db.service launched g3`},
		)
	})
	t.Run("a start that waits for a healthy container is given up when that is unhealthy", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit db.service launched g1 Nice=1
				assigned m1 db.service launched g1
				observed m1 db.service active g1 health=unhealthy`},
			step{given: `unit db.service launched g2 Nice=2 was:Nice=1`, want: `put assignments/m1/db.service launched g2`},
			step{after: time.Second, given: `observed m1 db.service activating g1 health=unhealthy`}, // of the one before
			step{after: 2 * time.Second, given: `observed m1 db.service activating g1 health=starting`},
			step{after: 6 * time.Second, given: `observed m1 db.service activating g1 health=unhealthy`},
			step{after: 9 * time.Second, want: `put units/db.service g3 taken back: db.service: pin:unhealthy unhealthy`},
			step{after: 9 * time.Second, want: `put assignments/m1/db.service launched g3`},
		)
	})
	t.Run("what the new version asks of machines counts once it is a unit's turn", func(t *testing.T) {
		story(t, nil,
			step{given: strings.ReplaceAll(websOnThree, "machine m3", "machine m3\nmachine m4 disk=ssd\nmachine m5 disk=ssd\nmachine m6 disk=ssd")},
			step{given: strings.ReplaceAll(another, "Nice=2", "MachineMetadata=disk=ssd"), want: `put assignments/m4/web@1.service launched g2 + put assignments/m1/web@1.service gone g2`},
			step{after: time.Second, given: `observed m4 web@1.service active g2
				observed m1 web@1.service inactive gone g2`, want: `
				put assignments/m4/web@1.service launched g2
				delete assignments/m1/web@1.service + delete observed/m1/web@1.service`},
			step{after: 10 * time.Second},
			step{after: 11 * time.Second, want: `put assignments/m5/web@2.service launched g2 + put assignments/m2/web@2.service gone g2`},
		)
	})
	t.Run("what is down and fits nowhere as it is has its new version at once", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1 disk=ssd
				machine m2
				unit db.service launched g1 MachineMetadata=disk=ssd
				assigned m1 db.service launched g1
				observed m1 db.service active g1`},
			step{after: time.Second, given: `shutdown m1`, want: `put pending/db.service [machine-state m1; metadata m2] it should leave m1, but pin:shut-down-lacks disk=ssd`},
			step{after: 2 * time.Second, given: `unit db.service launched g2 Nice=2 was:MachineMetadata=disk=ssd`, want: `put assignments/m2/db.service launched g2 + delete assignments/m1/db.service + delete pending/db.service`},
			step{after: 4 * time.Second, given: `observed m2 db.service active g2`},
			step{after: 14 * time.Second, want: `put units/db.service`},
		)
	})
	t.Run("one that leaves its machine before its turn takes its old version along", func(t *testing.T) {
		story(t, nil,
			step{given: websOnThree + "\nmachine m4"},
			step{given: another, want: `put assignments/m1/web@1.service launched g2`},
			step{after: time.Second, given: `drain m3`, want: `put assignments/m4/web@3.service launched g1 + put assignments/m3/web@3.service gone g2`},
		)
	})
	t.Run("a global unit changes one machine after the other", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				machine m2
				unit log.service launched g1 Global=yes
				assigned m1 log.service launched g1 global
				assigned m2 log.service launched g1 global
				observed m1 log.service active g1
				observed m2 log.service active g1`},
			step{given: `unit log.service launched g2 Global=yes Nice=2 was:Global=yes`, want: `put assignments/m1/log.service launched g2`},
			step{after: time.Second, given: `observed m1 log.service active g2`},
			step{after: 11 * time.Second, want: `put assignments/m2/log.service launched g2`},
			step{after: 12 * time.Second, given: `observed m2 log.service active g2`},
			step{after: 22 * time.Second, want: `put units/log.service`},
		)
	})
}

// TestRolloutOutlivesItsLeaders changes the leader at any moment of a rollout, with
// a good or a bad new version: there are never too few healthy instances, and in the
// end all have the same version.
//
//test:norace it simulates many clusters
func TestRolloutOutlivesItsLeaders(t *testing.T) {
	seeds.Each(t, 300, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 9))
		w := newWorld(t, websOnThree)
		x := w.index(nil)
		now := start
		w.feed(x, now)
		w.carryOut(x.decided(now))
		w.say(another)
		bad := ""
		if r.IntN(2) == 0 {
			bad = string(w.file([]string{"Nice=2"}))
		}
		var told strings.Builder
		for range 200 {
			now = now.Add(time.Duration(r.IntN(6000)) * time.Millisecond)
			if r.IntN(4) == 0 {
				told.WriteString("another leader\n")
				x, w.known = w.index(nil), map[string]registry.Revision{}
			}
			w.feed(x, now)
			changes := x.decided(now)
			if len(changes) > 0 && r.IntN(5) == 0 {
				changes = changes[:r.IntN(len(changes))] // the leader goes before the rest
				x, w.known = w.index(nil), map[string]registry.Revision{}
			}
			fmt.Fprintf(&told, "%v: %s\n", now.Sub(start), w.carryOut(changes))
			if well := w.tryVersions(bad, r); well < 2 {
				t.Fatalf("seed %d: %d of 3 are well\n%s", seed, well, &told)
			}
		}
		want := string(w.file([]string{"Nice=2"}))
		if bad != "" {
			want = string(w.file([]string{"Nice=1"}))
		}
		for i := 1; i <= 3; i++ {
			name := unit.Name(fmt.Sprintf("web@%d.service", i))
			a, err := registry.Decode[registry.Assignment](w.records(registry.Single(registry.AssignmentKey(registry.MachineID(fmt.Sprint("m", i)), name)))[0])
			if err != nil || w.fileOf(name) != want || a.File != want {
				t.Fatalf("seed %d: %s has %s, %s is wanted\n%s", seed, name, a.GetFile(), want, &told)
			}
		}
	})
}

// TestManyInstancesEndTogether: more instances than one transaction takes reach the same
// result, even if the leader changes after each transaction.
func TestManyInstancesEndTogether(t *testing.T) {
	for _, state := range []string{"active", "failed"} {
		const instances = 3*registry.OpsMin + 7
		w := newWorld(t, "machine m1")
		for i := range instances {
			name := fmt.Sprintf("web@%d.service", i)
			w.say("unit " + name + " launched g2 Nice=2 was:Nice=1\nassigned m1 " + name + " launched g2\nobserved m1 " + name + " active g2")
		}
		if state == "failed" {
			w.say("observed m1 web@7.service failed g2 reason=exit-code")
		}
		now := start
		for range 12 {
			x := w.index(nil)
			w.known = map[string]registry.Revision{}
			w.feed(x, now)
			changes := x.decided(now)
			if now = now.Add(10 * time.Second); state == "active" {
				changes = append(changes, x.decided(now)...)
			}
			for i, c := range changes {
				if len(c.Ops) > registry.OpsMin {
					t.Fatalf("%d records in one transaction", len(c.Ops))
				}
				if len(c.Units()) > 0 {
					w.carryOut(changes[i : i+1])
					w.say("observed m1 web@7.service active g2") // as if nothing had been
					break
				}
			}
		}
		ends := map[string]int{}
		for _, rec := range w.records(registry.Prefix(registry.UnitsPrefix)) {
			u, err := registry.Decode[registry.Unit](rec)
			must(t, err)
			ends[fmt.Sprintf("g%d %s", u.Generation, u.Rollout.GetFailed())]++
		}
		want := map[string]int{"g2 ": instances}
		if state == "failed" {
			want = map[string]int{"g3 web@7.service: exit-code": instances}
		}
		if fmt.Sprint(ends) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", state, ends, want)
		}
	}
}

// tryVersions lets some machines do what they are told, where a bad version fails
// at once, and counts the instances that are well.
func (w *world) tryVersions(bad string, r *rand.Rand) int {
	well := 0
	for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
		m, name, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
		a, err := registry.Decode[registry.Assignment](rec)
		must(w.t, err)
		o := done(a, "boot1")
		if a.File == bad {
			o.Active, o.Result, o.Reason = "failed", "exit-code", "exit-code 1"
		}
		has, err := registry.Decode[registry.Observed](w.records(registry.Single(registry.ObservedKey(m, name)))[0])
		must(w.t, err)
		changes := has.File != a.File
		if !proto.Equal(has, o) && r.IntN(2) == 0 {
			w.put(registry.ObservedKey(m, name), o)
			has, changes = o, false
		}
		if has.Active == "active" && !changes {
			well++
		}
	}
	return well
}
