package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

// phaseOfReboot is how far a machine's reboot is; empty when there is none.
func (w *world) phaseOfReboot(m registry.MachineID) string {
	w.t.Helper()
	there := w.records(registry.Single(registry.RebootKey(m)))
	if len(there) == 0 {
		return ""
	}
	r, err := registry.Decode[registry.Reboot](there[0])
	must(w.t, err)
	if r.Failed != "" {
		return "failed: " + r.Failed
	}
	return strings.ToLower(strings.TrimPrefix(r.Phase.String(), "REBOOT_"))
}

// Machines are rebooted one after the other, at random speed: all have their turn, never
// two at once, none with a unit that could have left, and no unit moves more than twice.
//
//test:norace it computes in one goroutine
func TestAllMachinesAreRebootedInTurn(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 23))
		w := newWorld(t, "machine m0\nmachine m1\nmachine m2\nmachine m3 drained\nmachine m4 drained")
		x := w.index(nil)
		now := start
		tell := func() string { return fmt.Sprintf("seed %d", seed) }
		for i := range 5 + r.IntN(30) {
			w.say(fmt.Sprintf("unit u%d.service launched", i))
		}
		settle(t, w, x, now, tell)
		w.say("restore m3\nrestore m4") // they are empty, and the last to be rebooted
		w.feed(x, now)
		boots, moves, was := map[string]int{}, map[string]int{}, map[string]string{}
		for m := range 5 {
			w.say(fmt.Sprintf("reboot m%d waiting", m))
		}
		w.feed(x, now)
		isReboot := func(rec registry.Record) bool { return strings.HasSuffix(rec.Key, "/reboot") }
		for round := 0; slices.ContainsFunc(w.records(registry.Prefix(registry.SettingsPrefix)), isReboot); round++ {
			if round > 2000 {
				t.Fatalf("%s: it doesn't end: %v", tell(), boots)
			}
			now = now.Add(time.Second)
			w.feed(x, now)
			w.carryOut(x.decided(now))
			w.workOn(func() bool { return r.IntN(3) == 0 })
			down := 0
			for m := range 5 {
				name := fmt.Sprintf("m%d", m)
				if w.phaseOfReboot(registry.MachineID(name)) != "down" {
					continue
				}
				if down++; down > 1 {
					t.Fatalf("%s: two machines reboot at once", tell())
				}
				switch alive := len(w.records(registry.Single(registry.AliveKey(registry.MachineID(name))))) > 0; {
				case alive && r.IntN(2) == 0:
					for _, rec := range w.records(registry.Prefix(registry.AssignmentsOf(registry.MachineID(name)))) {
						t.Fatalf("%s: %s reboots with %s", tell(), name, rec.Key)
					}
					w.say("dies " + name)
				case !alive && r.IntN(2) == 0:
					boots[name]++
					w.say("returns " + name + " boot2")
				}
			}
			for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
				m, u, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
				a, _ := registry.Decode[registry.Assignment](rec)
				if a.GetTarget() == registry.Target_LAUNCHED && was[string(u)] != string(m) {
					if was[string(u)] != "" {
						moves[string(u)]++
					}
					was[string(u)] = string(m)
				}
			}
		}
		for u, n := range moves {
			if n > 2 {
				t.Errorf("%s: %s moved %d times", tell(), u, n)
			}
		}
		if len(boots) != 5 {
			t.Errorf("%s: only these were rebooted: %v", tell(), boots)
		}
	}
}

// The first machine that doesn't come back ends it. When it does come back later, nothing of
// it is left: it takes units again, and nobody has to give anything back.
func TestAMachineThatStaysAwayEndsReboots(t *testing.T) {
	w := newWorld(t, `
		machine m1
		machine m2
		machine m3
		reboot m1 down
		reboot m2 waiting
		reboot m3 waiting`)
	x := w.index(nil)
	w.say("dies m1")
	for _, at := range []time.Duration{0, time.Minute, 14 * time.Minute} {
		w.feed(x, start.Add(at))
		if said := w.carryOut(x.decided(start.Add(at))); said != "" {
			t.Fatalf("after %v: %s", at, said)
		}
	}
	late := start.Add(15*time.Minute + time.Second)
	w.feed(x, late)
	w.carryOut(x.decided(late))
	if got, others := w.phaseOfReboot("m1"), w.phaseOfReboot("m2")+w.phaseOfReboot("m3"); !golden.Equal(t, got, "failed: pin:not-back 15m0s") || others != "" {
		t.Fatalf("it ends with %q, and for the others with %q", got, others)
	}
	w.say("returns m1 boot2")
	w.feed(x, late)
	w.carryOut(x.decided(late))
	if m, _ := x.Cluster.Machine("m1"); m.Drained || w.phaseOfReboot("m1") != "" {
		t.Errorf("m1 is back, and still: drained %v, %q", m.Drained, w.phaseOfReboot("m1"))
	}
}

// What an operator drained before stays so.
func TestADrainByHandOutlivesTheReboot(t *testing.T) {
	w := newWorld(t, "machine m1 drained\nmachine m2\nreboot m1 back")
	w.say("returns m1 boot2")
	x := w.index(nil)
	w.feed(x, start)
	w.carryOut(x.decided(start))
	w.feed(x, start)
	if m, _ := x.Cluster.Machine("m1"); !m.Drained || w.phaseOfReboot("m1") != "" {
		t.Errorf("m1 drained: %v, its reboot: %q", m.Drained, w.phaseOfReboot("m1"))
	}
}

// Machines that need a reboot, and are allowed one, reboot without an order: one after the
// other, and none while another machine is missing.
func TestMachinesRebootInTheirWindows(t *testing.T) {
	w := newWorld(t, "machine m1 wishes\nmachine m2 wishes\nmachine m3\nmachine m4 dead\n")
	x := w.index(nil)
	now := start
	for _, test := range []struct{ news, want string }{
		{"", "m1: , m2: "},
		{"returns m4 boot1", "m1: down, m2: "},
		{"dies m1", "m1: down, m2: "},
		{"machine m1\nreturns m1 boot2", "m1: , m2: down"},
		{"dies m2\nmachine m2\nreturns m2 boot2", "m1: , m2: "},
		{"machine m3 wishes\ndies m4", "m1: , m2: "},
	} {
		w.say(test.news)
		for range 20 {
			now = now.Add(time.Second)
			w.feed(x, now)
			w.carryOut(x.decided(now))
			w.workOn(func() bool { return true })
		}
		if got := fmt.Sprintf("m1: %s, m2: %s", w.phaseOfReboot("m1"), w.phaseOfReboot("m2")); got != test.want {
			t.Fatalf("after %q: %s; want %s", test.news, got, test.want)
		}
	}
	if phase := w.phaseOfReboot("m3"); phase != "" {
		t.Errorf("m3 is %s though m4 is missing", phase)
	}
}
