package units

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// on returns the host names of the machines that have a unit active, by unit.
func on(units []cluster.Unit) map[string][]string {
	where := map[string][]string{}
	for _, u := range units {
		for _, s := range u.States {
			if s.Active == "active" {
				where[u.Name] = append(where[u.Name], s.Hostname)
			}
		}
	}
	return where
}

// TestInstancesGoToTheirMachines: the host name is metadata, and what fits
// nowhere is said at once, machine by machine.
func TestInstancesGoToTheirMachines(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a15@.service", "a15@m1", "a15@m2", "a15@m3", "a15@m9")
	c.Ctl("submit", c.File("a15@.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=%i\n")))
	c.Ctl("start", "a15@m1", "a15@m2", "a15@m3")
	for name, s := range c.Active("a15@m?") {
		if name != "a15@"+s.Hostname+".service" {
			t.Errorf("%s is on %s", name, s.Hostname)
		}
	}
	c.Refused(6, []string{"a15@m9.service", "not placed", "lacks hostname=m9", "m1", "m2", "m3"}, "start", "a15@m9")
}

// TestPairsStayTogether: where one of them is sent the other follows.
func TestPairsStayTogether(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a18-main.service", "a18-sidekick.service", "a18-other.service")
	// Named so that the sidekick is not the later one by chance.
	c.Ctl("start", c.File("a18-sidekick.service", cluster.Sleeper("[X-Cluster]\nMachineOf=a18-main.service\n")),
		c.File("a18-main.service", cluster.Sleeper("")), c.File("a18-other.service", cluster.Sleeper("")))
	first := c.MachineOf("a18-*")
	if first["a18-main.service"] != first["a18-sidekick.service"] {
		t.Fatalf("they are apart: %v", first)
	}
	from := first["a18-main.service"]
	defer c.Ctl("machine", "restore", from)
	c.Ctl("machine", "drain", from)
	then := c.MachineOf("a18-*")
	if then["a18-main.service"] == from || then["a18-main.service"] != then["a18-sidekick.service"] {
		t.Errorf("%s was drained, and they are at %v", from, then)
	}
}

// TestConflictsHoldBothWays: each of five units names those after it alone, some
// in a list and some line by line. Three run, and the next one once there is room.
func TestConflictsHoldBothWays(t *testing.T) {
	c := cluster.Borrow(t)
	args := []string{"start"}
	for i := 1; i <= 5; i++ {
		text := ""
		between := []string{" ", "\nConflicts="}[i%2]
		for after := i + 1; after <= 5; after++ {
			text += fmt.Sprintf("%sa19-%d.service", between, after)
		}
		if text != "" {
			text = "[X-Cluster]\nConflicts=" + strings.TrimPrefix(text, between) + "\n"
		}
		name := fmt.Sprintf("a19-%d.service", i)
		c.Destroyed(name)
		args = append(args, c.File(name, cluster.Sleeper(text)))
	}
	c.Refused(6, []string{"runs the conflicting a19-"}, args...)
	apart := func(units []cluster.Unit) (active, pending []string) {
		machines := map[string]bool{}
		where := on(units)
		for _, u := range units {
			switch {
			case len(where[u.Name]) == 1 && !machines[where[u.Name][0]]:
				machines[where[u.Name][0]] = true
				active = append(active, u.Name)
			case len(u.States) == 0 && u.Pending != nil && strings.Count(u.Pending.Text, "runs the conflicting a19-") == 3:
				pending = append(pending, u.Name)
			}
		}
		return active, pending
	}
	units := c.Units("a19-*")
	active, pending := apart(units)
	if len(active) != 3 || len(pending) != 2 || len(units) != 5 {
		t.Fatalf("want three active on three machines, and two pending with a reason for each machine:\n%s", cluster.Summary(units))
	}
	c.Ctl("destroy", active[1])
	c.Eventually("another one runs by itself", cluster.Soon, func() (string, bool) {
		units := c.Units("a19-*")
		now, waiting := apart(units)
		return cluster.Summary(units), len(now) == 3 && len(waiting) == 1 && len(units) == 4
	})
}

// TestReplacesTakesTheMachine: and the unit that had it runs elsewhere. Two that
// replace each other stay where they are.
func TestReplacesTakesTheMachine(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a20-old.service", "a20-new.service", "a20-x.service", "a20-y.service")
	c.Ctl("start", c.File("a20-old.service", cluster.Sleeper("")))
	was := c.MachineOf("a20-old.service")["a20-old.service"]
	c.Ctl("start", c.File("a20-new.service", cluster.Sleeper("[X-Cluster]\nReplaces=a20-old.service\n")))
	c.Eventually("the new one has its machine, the old one another", cluster.Soon, func() (string, bool) {
		units := c.Units("a20-*")
		where := on(units)
		one := where["a20-new.service"]
		two := where["a20-old.service"]
		return cluster.Summary(units), len(one) == 1 && one[0] == was && len(two) == 1 && two[0] != was
	})

	c.Ctl("start", c.File("a20-x.service", cluster.Sleeper("[X-Cluster]\nReplaces=a20-y.service\n")),
		c.File("a20-y.service", cluster.Sleeper("[X-Cluster]\nReplaces=a20-x.service\n")))
	both := c.Active("a20-x.service", "a20-y.service")
	before := c.Identities(both)
	c.Steadily("neither chases the other", 3*time.Second, c.PlacesAUnit, func() (string, bool) {
		now := c.Identities(both)
		return now, now == before
	})
}

// TestGlobals: on each machine, asked and restarted machine by machine; of two
// that conflict the first stays, and the other comes once it has gone.
func TestGlobals(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a22.service", "a22-rival.service")
	c.Ctl("start", c.File("a22.service", "[Service]\n"+begunFirst+"ExecStart=/bin/sh -c 'echo a22 on $(uname -n); exec sleep infinity'\n[X-Cluster]\nGlobal=yes\n"))
	everywhere := func(name string) func() (string, bool) {
		return func() (string, bool) {
			units := c.Units(name)
			return cluster.Summary(units), len(on(units)[name]) == 3
		}
	}
	c.Eventually("it runs everywhere", cluster.Soon, everywhere("a22.service"))
	runs := map[string]string{}
	for _, m := range []string{"m1", "m2", "m3"} {
		runs[m] = c.Identity(m, "a22.service")
		c.Eventually("the journal of "+m+" has what it said there", cluster.Soon, func() (string, bool) {
			seen := c.Ctl("journal", "--machine", m, "a22")
			return seen, strings.Contains(seen, "a22 on "+m)
		})
		if text := c.Ctl("status", "--machine", m, "a22"); !strings.Contains(text, "Active: active") ||
			!strings.Contains(text, "a22 on "+m) {
			t.Errorf("status on %s: %s", m, text)
		}
	}
	c.Ctl("restart", "a22")
	for m, before := range runs {
		if c.Identity(m, "a22.service") == before {
			t.Errorf("it was not restarted on %s", m)
		}
	}
	c.Refused(6, []string{"runs the conflicting a22.service"}, "start",
		c.File("a22-rival.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\nConflicts=a22.service\n")))
	if units := c.Units("a22*"); len(on(units)["a22.service"]) != 3 || len(on(units)["a22-rival.service"]) != 0 {
		t.Errorf("the first is to stay:\n%s", cluster.Summary(units))
	}
	c.Ctl("destroy", "a22")
	c.Eventually("the other comes", cluster.Soon, everywhere("a22-rival.service"))
}

// TestAThousandAtOnce: all run, and on no machine much less than its share.
func TestAThousandAtOnce(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a27@.service")
	c.Ctl("submit", c.File("a27@.service", cluster.Sleeper("")))
	args := []string{"start"}
	for i := range 1000 {
		args = append(args, fmt.Sprintf("a27@%d.service", i+1))
	}
	c.Destroyed(args[1:]...)
	c.Ctl(args...)
	share := map[string]int{}
	for _, s := range c.Active("a27@?*") {
		share[s.Hostname]++
	}
	if sum := share["m1"] + share["m2"] + share["m3"]; sum != 1000 || min(share["m1"], share["m2"], share["m3"]) < 300 {
		t.Errorf("want 1,000 active, shared fairly, got %v", share)
	}
}

// TestTheLostUnitWaitsForANewMachine: three machines full of units that
// conflict, and one dies for good. Its unit runs on the machine that comes in its
// place, and nothing else moves. so does a global unit.
func TestTheLostUnitWaitsForANewMachine(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "a12"})
	c.Ctl("submit", c.File("a12@.service", cluster.Sleeper("[X-Cluster]\nConflicts=a12@*.service\n")))
	c.Ctl("start", "a12@1", "a12@2", "a12@3", c.File("everywhere.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\n")))
	before := c.Active("a12@?.service")
	const victim = "a12@2.service"
	dead := before[victim].Hostname
	others := map[string]cluster.UnitState{}
	for name, s := range before {
		if name != victim {
			others[name] = s
		}
	}
	c.KeepsUnits("a machine is lost, and a new one comes", others, func() {
		if err := c.Lab.Kill(dead); err != nil {
			t.Fatal(err)
		}
		c.Eventually("there is no place for its unit, and that is said", cluster.Failover, func() (string, bool) {
			units := c.Units(victim)
			return cluster.Summary(units), len(on(units)[victim]) == 0 && units[0].Pending != nil &&
				strings.Contains(units[0].Pending.Text, "runs the conflicting a12@")
		})
		c.Eventually(dead+" is removed", time.Minute, func() (string, bool) {
			r := c.Try("machine", "remove", dead)
			return r.String(), r.Code == 0
		})
		fresh, err := c.Lab.Add(t.Context(), lab.Kind{})
		if err != nil {
			t.Fatal(err)
		}
		c.Eventually("it runs on "+fresh+", and so does the global one", cluster.Soon, func() (string, bool) {
			units := c.Units()
			where := on(units)
			return cluster.Summary(units), fmt.Sprint(where[victim]) == "["+fresh+"]" &&
				strings.Contains(fmt.Sprint(where["everywhere.service"]), fresh)
		})
	})
	for name, s := range c.Active("a12@?.service") {
		if was := before[name].Hostname; name != victim && s.Hostname != was {
			t.Errorf("%s moved from %s to %s", name, was, s.Hostname)
		}
	}
}
