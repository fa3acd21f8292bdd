package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// runningOn returns the sentences for units that are active on a machine. Each is a name and options.
func runningOn(machine string, units ...string) (text string) {
	for _, u := range units {
		name, options, _ := strings.Cut(u, " ")
		text += fmt.Sprintf("unit %s.service launched %s\nassigned %s %[1]s.service launched\nobserved %[3]s %[1]s.service active\n", name, options, machine)
	}
	return text
}

// leftOn lists the units that a machine is to run, each with the rule that keeps it.
func leftOn(w *world, id registry.MachineID) string {
	var left []string
	for _, rec := range w.records(registry.Prefix(registry.AssignmentKey(id, ""))) {
		a, _ := registry.Decode[registry.Assignment](rec)
		name := strings.TrimPrefix(rec.Key, registry.AssignmentKey(id, ""))
		text := strings.TrimSuffix(name, ".service")
		for _, rec := range w.records(registry.Single(registry.PendingKey(unit.Name(name)))) {
			p, _ := registry.Decode[registry.Pending](rec)
			text += ":" + p.Refusals[0].Rule
		}
		if a.Lingers {
			text += ":lingers"
		}
		if a.Target == registry.Target_LAUNCHED {
			left = append(left, text)
		}
	}
	return strings.Join(left, " ")
}

func TestADrainKeepsTheLastInstance(t *testing.T) {
	const route, waits, stuck = " PublishPort=80 Route=a.example.org RoutePort=80", "w@2:min-available", "w@2:last-instance"
	const moved = "observed m1 w@1.service inactive gone\nobserved m2 w@1.service "
	two := runningOn("m1", "w@1", "w@2")
	apart := runningOn("m2", "w@1") + runningOn("m1", "w@2")
	const web, web2, scaledWaits = "p-web Service=web", "p-web-2 Service=web", "p-web-2:min-available"
	const webMoved = "observed m1 p-web.service inactive gone\nobserved m2 p-web.service "
	scaled := runningOn("m1", web, web2) + "observed m1 p-web.service activating\ndrain m1"
	// Each row has what happens, and then what m1 has left, in turns.
	for name, steps := range map[string][]string{
		"until another is healthy":            {two + "drain m1", waits, moved + "activating", waits, moved + "active health=starting", waits, moved + "active health=healthy", ""},
		"in a reboot":                         {two + "reboot m1 leaving", waits, moved + "active", ""},
		"in moves that were asked for":        {runningOn("m1", "w@1 wish:m2", "w@2 wish:m2"), waits, moved + "active", ""},
		"whatever MinAvailable= says":         {runningOn("m1", "w@1 MinAvailable=0", "w@2 MinAvailable=0") + "drain m1", waits},
		"of two machines":                     {"machine m3\n" + runningOn("m3", "w@1") + runningOn("m1", "w@2") + "drain m1\ndrain m3", waits, "observed m2 w@1.service active", ""},
		"of each template":                    {runningOn("m1", "v@1", "v@2") + two + "drain m1", "v@2:min-available " + waits, moved + "active", "v@2:min-available"},
		"if the first fails after its move":   {two + "drain m1", waits, moved + "failed", stuck, moved + "active", ""},
		"until the unhealthy one is stopped":  {apart + "observed m2 w@1.service active health=unhealthy\ndrain m1", stuck, "unit w@1.service loaded g2", ""},
		"if the first can't be started":       {two + "drain m1", waits, moved + "inactive reason=no-secret", stuck},
		"but goes on once it can":             {two + "drain m1", waits, moved + "inactive reason=no-secret", stuck, moved + "activating", waits, moved + "active", ""},
		"while the other fits nowhere":        {"unit w@1.service launched MachineID=m9\n" + runningOn("m1", "w@2") + "drain m1", stuck},
		"while the other's machine is silent": {"machine m3\n" + apart + "dies m2\ndrain m1", waits},
		"and moves a failed one first":        {two + "observed m1 w@2.service failed\ndrain m1", "w@1:min-available", "observed m2 w@2.service active", ""},
		"until the drain is ended":            {two + "drain m1", waits, "restore m1", "w@2"},
		"with what it requires":               {runningOn("m1", "a", "b", "w@1 Requires=a.service", "w@2 Requires=b.service") + "drain m1", "b:min-available " + waits, moved + "active", ""},
		"with what it follows":                {runningOn("m1", "a", "b", "w@1 MachineOf=a.service", "w@2 MachineOf=b.service") + "drain m1", "b:min-available w@2:drain", moved + "active", ""},
		"of a site":                           {runningOn("m1", "w@1"+route, "w@2"+route) + "drain m1", waits, moved + "active", ""},
		"or lets it start first":              {runningOn("m2", "w@1"+route) + runningOn("m1", "w@2"+route) + "observed m2 w@1.service failed\ndrain m1", "w@2:lingers"},
		"or lets a group start first": {runningOn("m1", "a", "w@1 Requires=a.service"+route, "w@2 Requires=a.service"+route) + "drain m1",
			"a:lingers w@1:lingers w@2:lingers", "observed m2 w@1.service active\nobserved m2 w@2.service active", ""},

		"of a scaled compose service":     {runningOn("m1", web, web2) + "drain m1", "p-web:min-available", "observed m2 p-web-2.service active", ""},
		"whose first replica fails":       {scaled, scaledWaits, webMoved + "failed", "p-web-2:last-instance", webMoved + "active", ""},
		"until the other is destroyed":    {scaled, scaledWaits, "unit p-web.service gone g2 Service=web", ""},
		"or becomes another service":      {scaled, scaledWaits, "unit p-web.service launched g2", ""},
		"with numbers from the start":     {runningOn("m1", "p-web-1 Service=web", web2) + "drain m1", scaledWaits},
		"with a dot in its name":          {runningOn("m1", "p-a-b-1 Service=a.b", "p-a-b-2 Service=a.b") + "drain m1", "p-a-b-2:min-available"},
		"with a number in its name":       {runningOn("m1", "p-a-2 Service=a-2", "p-a-2-2 Service=a-2") + "drain m1", "p-a-2:min-available"},
		"not of two compose services":     {runningOn("m1", web, "p-web-2 Service=web-2") + "drain m1", ""},
		"not of two projects":             {runningOn("m1", web, "q-web-2 Service=web") + "drain m1", ""},
		"not of plain units with numbers": {runningOn("m1", "p-web", "p-web-2") + "drain m1", ""},

		"but not if another serves":    {apart + "drain m1", ""},
		"nor a single instance":        {runningOn("m1", "w@1") + "drain m1", ""},
		"nor for one that has ended":   {apart + "observed m2 w@1.service inactive\ndrain m1", ""},
		"nor if all have failed":       {two + "observed m1 w@1.service failed\nobserved m1 w@2.service failed\ndrain m1", ""},
		"nor on a machine that is off": {two + "drain m1", waits, "shutdown m1", ""},
		"nor if they must be together": {runningOn("m1", "a", "w@1 Requires=a.service", "w@2 Requires=a.service") + "drain m1", ""},
	} {
		for _, leaderChanges := range []bool{false, true} {
			w := newWorld(t, "machine m1\nmachine m2")
			x := w.index(nil)
			for pair := range slices.Chunk(steps, 2) {
				if w.say(pair[0]); leaderChanges {
					clear(w.known)
					x = w.index(nil)
				}
				passes(w, x)
				if got := leftOn(w, "m1"); got != pair[1] {
					t.Errorf("%s (new leaders: %v): m1 has %q, want %q, after\n%s", name, leaderChanges, got, pair[1], pair[0])
				}
			}
		}
	}
}

// passes lets the engine see its own writes, while the machines do nothing.
func passes(w *world, x *index) {
	for range 4 {
		w.feed(x, start)
		w.carryOut(x.decided(start))
	}
}

func TestARebootWaitsForTheLastInstanceThatCannotMove(t *testing.T) {
	pinned := runningOn("m1", "w@1 MachineID=m1")
	for name, row := range map[string]struct {
		given   string
		reboots bool
	}{
		"the other serves":       {runningOn("m2", "w@2"), true},
		"the other starts":       {runningOn("m2", "w@2") + "observed m2 w@2.service activating", false},
		"the other has failed":   {runningOn("m2", "w@2") + "observed m2 w@2.service failed", false},
		"the other can't move":   {runningOn("m1", "w@2 MachineID=m1"), true},
		"the other fits nowhere": {"unit w@2.service launched MachineID=m9", true},
	} {
		w := newWorld(t, "machine m1\nmachine m2\nreboot m1 leaving\n"+pinned+row.given)
		passes(w, w.index(nil))
		r, _ := registry.Decode[registry.Reboot](w.records(registry.Single(registry.RebootKey("m1")))[0])
		if reboots := r.Phase == registry.RebootPhase_REBOOT_DOWN; reboots != row.reboots || r.Failed != "" {
			t.Errorf("%s: the reboot is %v", name, r)
		}
	}
}

func TestTheOnlyMachineRebootsWhateverItsReplicasDo(t *testing.T) {
	two := runningOn("m1", "w@1", "w@2")
	for name, given := range map[string]string{
		"one instance":     runningOn("m1", "w@1"),
		"two":              two,
		"one has failed":   two + "observed m1 w@2.service failed",
		"one starts":       two + "observed m1 w@2.service activating",
		"one fits nowhere": runningOn("m1", "w@1") + "unit w@2.service launched Conflicts=w@*.service",
		"compose replicas": runningOn("m1", "p-w Service=w", "p-w-2 Service=w") + "observed m1 p-w.service failed",
	} {
		w := newWorld(t, "machine m1\nreboot m1 leaving\n"+given)
		passes(w, w.index(nil))
		r, _ := registry.Decode[registry.Reboot](w.records(registry.Single(registry.RebootKey("m1")))[0])
		if r.Phase != registry.RebootPhase_REBOOT_DOWN {
			t.Errorf("%s: the reboot is %v", name, r)
		}
	}
}

func TestFurtherComposeReplicasGoApart(t *testing.T) {
	w := newWorld(t, "machine m1\nmachine m2\n"+runningOn("m1", "p-w Service=w")+runningOn("m2", "a", "b", "c", "d", "e", "f"))
	x := w.index(nil)
	for n := 2; n <= 6; n++ {
		w.say(fmt.Sprintf("unit p-w-%d.service launched Service=w", n))
		passes(w, x)
		if got := leftOn(w, "m2"); strings.Count(got, "p-w") != n/2 {
			t.Fatalf("of %d replicas, the fuller machine has %q", n, got)
		}
	}
}

func TestRebalanceSeparatesComposeReplicas(t *testing.T) {
	for given, want := range map[string]string{
		runningOn("m1", "p-w Service=w", "p-w-2 Service=w") + runningOn("m2", "a"):      "p-w-2.service",
		runningOn("m1", "p-w Service=w", "p-w-2 Service=w-2") + runningOn("m2", "a"):    "",
		runningOn("m1", "p-w Service=w", "x", "y") + runningOn("m2", "p-w-2 Service=w"): "x.service",
	} {
		w := newWorld(t, "machine m1\nmachine m2\n"+given)
		x, got := w.index(nil), ""
		passes(w, x)
		for move := range x.Cluster.Rebalance(x.assigner.Mobility) {
			got += string(move.Unit)
		}
		if got != want {
			t.Errorf("it moves %q, want %q, of\n%s", got, want, given)
		}
	}
}

//test:norace it computes in one goroutine
func TestDrainsLeaveAnInstanceAndEnd(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 12))
		w := newWorld(t, "machine m0\nmachine m1\nmachine m2")
		x, instances := w.index(nil), 2+r.IntN(3)
		for i := range instances {
			w.say(fmt.Sprintf("unit web@%d.service launched", i))
		}
		tell := func() string { return fmt.Sprint("seed ", seed) }
		settle(t, w, x, start, tell)
		for range 30 {
			if w.say(fmt.Sprintf("%s m%d", []string{"drain", "restore"}[r.IntN(2)], r.IntN(3))); r.IntN(5) == 0 {
				clear(w.known)
				x = w.index(nil)
			}
			w.feed(x, start)
			if wrote := w.carryOut(x.decided(start)); activeIn(w) == 0 {
				t.Fatalf("seed %d: no instance is left after\n%s", seed, wrote)
			}
			w.workOn(func() bool { return r.IntN(3) == 0 })
		}
		w.say("restore m0\ndrain m1\ndrain m2")
		settle(t, w, x, start, tell)
		if left := leftOn(w, "m1") + leftOn(w, "m2"); left != "" || activeIn(w) != instances {
			t.Fatalf("seed %d: %d of %d are active, and the drained machines have %q", seed, activeIn(w), instances, left)
		}
	}
}
