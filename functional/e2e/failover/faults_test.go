package failover

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestFaultsOfClusterdStopNoUnit breaks what is ours, one thing after the other, and finds every unit
// as it was.
//
//test:promise a calm machine
func TestFaultsOfClusterdStopNoUnit(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "calm"})
	where := cluster.SomeUnits(c)
	picture := cluster.Summary(c.Units())
	same := func(c *cluster.Cluster) {
		c.AwaitAlive()
		c.Eventually("list-units is as it was", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units())
			return seen, seen == picture
		})
	}
	run := func(name string, do func(c *cluster.Cluster)) {
		t.Run(name, func(t *testing.T) {
			c := cluster.New(t, c.Lab)
			c.KeepsUnits(name, where, func() { do(c) })
			same(c)
		})
	}
	run("RestartOfClusterd", func(c *cluster.Cluster) {
		c.Everywhere("systemctl", "restart", "clusterd")
		c.AwaitAlive()
	})
	run("KillOfClusterd", func(c *cluster.Cluster) {
		c.Everywhere("systemctl", "kill", "-s", "KILL", "clusterd")
		c.AwaitAlive()
	})
	run("ReexecOfSystemd", func(c *cluster.Cluster) { c.Everywhere("systemctl", "daemon-reexec") })
	run("ReloadOfSystemd", func(c *cluster.Cluster) { c.Everywhere("systemctl", "daemon-reload") })
	run("RestartOfDBus", func(c *cluster.Cluster) { c.Everywhere("systemctl", "restart", "dbus") })
	run("StoppedClusterdIsAway", func(c *cluster.Cluster) { stoppedIsAway(c, where) })
	run("EtcdStoppedEverywhere", func(c *cluster.Cluster) {
		c.Everywhere("systemctl", "stop", "clusterd")
		cluster.Pause(c, 60*time.Second)
		c.Everywhere("systemctl", "start", "clusterd")
	})
	run("EtcdCutOffForAMinute", func(c *cluster.Cluster) { etcdCutOff(c, where) })
	run("UnreadableRegistry", func(c *cluster.Cluster) { unreadableRegistry(c) })
	t.Run("works afterwards", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		c.Ctl("start", c.File("late.service", cluster.Sleeper("")))
		c.Active("late.service")
	})
}

func stoppedIsAway(c *cluster.Cluster, where map[string]cluster.UnitState) {
	machine := where["busybox.service"].Hostname
	c.Must(machine, "systemctl", "stop", "clusterd")
	c.Eventually(machine+" is shown as away", cluster.Soon, func() (string, bool) {
		r := c.Try("list-machines", "--no-legend", "--fields", "hostname,state") // it fails while etcd elects a leader
		return r.String(), r.Code == 0 && strings.Contains(r.Stdout, machine+" ") && strings.Contains(r.Stdout, "away")
	})
	c.Steadily("nothing moves", cluster.LeaseTime, c.PlacesAUnit, func() (string, bool) {
		for _, u := range c.Units("some-*", "busybox.service") {
			if len(u.States) != 1 || u.States[0].Hostname != where[u.Name].Hostname {
				return cluster.Summary(c.Units()), false
			}
		}
		return "", true
	})
	c.Must(machine, "systemctl", "start", "clusterd")
}

// etcdCutOff drops what the etcd members say to each other. Nothing can be
// changed then, and that is said; nothing else happens.
func etcdCutOff(c *cluster.Cluster, where map[string]cluster.UnitState) {
	c.Everywhere("sh", "-c", `nft -f - <<END
table inet cut {
	chain in { type filter hook input priority 0; tcp dport 7423 drop; tcp sport 7423 drop; }
}
END`)
	before := c.Identities(where)
	c.Eventually("a change fails", time.Minute, func() (string, bool) {
		r := c.Try("submit", c.File("cut.service", cluster.Sleeper("")))
		return r.String(), r.Code == 7
	})
	if r := c.Try("list-units", "some-*"); r.Code != 7 || strings.Count(r.Stdout, "some-") != 4 {
		c.Errorf("list-units without etcd: want what was last known and exit code 7, got %v", r)
	}
	cut := func() {
		if r := c.Try("submit", c.File("cut.service", cluster.Sleeper(""))); r.Code != 7 {
			c.Errorf("etcd was to be cut off for a minute, and a submit gives %v", r)
		}
	}
	c.Steadily("units stay", time.Minute, cut, func() (string, bool) {
		now := c.Identities(where)
		return now, now == before
	})
	c.Everywhere("nft", "delete", "table", "inet", "cut")
	c.Eventually("changes work again", time.Minute, func() (string, bool) {
		r := c.Try("submit", c.File("cut.service", cluster.Sleeper("")))
		return r.String(), r.Code == 0
	})
	c.Ctl("destroy", "cut.service")
}

// unreadableRegistry spoils etcd's files on every machine and restarts
// clusterd over them; then the files come back.
func unreadableRegistry(c *cluster.Cluster) {
	const met = "works without its etcd member"
	before := map[string]int{}
	for _, m := range c.Running() {
		before[m] = strings.Count(c.Journal(m, "clusterd"), met)
	}
	c.Everywhere("sh", "-c", `systemctl stop clusterd && cp -a /var/lib/clusterd/etcd /var/lib/clusterd/etcd.kept &&
		find /var/lib/clusterd/etcd -type f -size +0 -exec sh -c 'head -c 65536 /dev/urandom | dd of="$1" conv=notrunc 2>/dev/null' x {} \;
		systemctl start --no-block clusterd`)
	for _, m := range c.Running() {
		c.Eventually("clusterd on "+m+" has met the spoiled files", cluster.Soon, func() (string, bool) {
			said := c.Journal(m, "clusterd")
			return said, strings.Count(said, met) > before[m]
		})
	}
	cluster.Pause(c, cluster.LeaseTime)
	c.Everywhere("sh", "-c", `systemctl stop clusterd; rm -rf /var/lib/clusterd/etcd && mv /var/lib/clusterd/etcd.kept /var/lib/clusterd/etcd &&
		systemctl reset-failed clusterd; systemctl start clusterd`)
}

// TestOnlyTheDeadMachinesUnitMoves: four machines, three units that
// conflict with each other, one power cut.
//
//test:main failover
func TestOnlyTheDeadMachinesUnitMoves(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "a11", Machines: 4})
	args := []string{"start"}
	for i := range 3 {
		args = append(args, c.File(fmt.Sprintf("a11-%d.service", i),
			cluster.Sleeper("[X-Cluster]\nConflicts=a11-*.service\n")))
	}
	c.Ctl(args...)
	before := c.Active("a11-*")
	machines := map[string]bool{}
	for _, s := range before {
		machines[s.Hostname] = true
	}
	if len(machines) != 3 {
		t.Fatalf("units that conflict share machines: %v", before)
	}
	const victim = "a11-1.service"
	dead := before[victim].Hostname
	others := maps.Clone(before)
	delete(others, victim)
	c.KeepsUnits("the death of another machine", others, func() {
		if err := c.Lab.Kill(dead); err != nil {
			t.Fatal(err)
		}
		c.Eventually(victim+" is active on the free machine", cluster.Failover, func() (string, bool) {
			units := c.Units("a11-*")
			for _, u := range units {
				if len(u.States) != 1 || u.States[0].Active != "active" {
					return cluster.Summary(units), false
				}
				s := u.States[0]
				victimIsMisplaced := u.Name == victim && (s.Hostname == dead || machines[s.Hostname])
				otherHasMoved := u.Name != victim && s.Hostname != before[u.Name].Hostname
				if victimIsMisplaced || otherHasMoved {
					return cluster.Summary(units), false
				}
			}
			return cluster.Summary(units), len(units) == 3
		})
	})
	t.Run("it comes back and takes no unit", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		now := c.Active("a11-*")
		c.KeepsUnits("the machine's return", now, func() {
			if err := c.Lab.Start(t.Context(), dead); err != nil {
				t.Fatal(err)
			}
			c.AwaitAlive()
			c.Steadily("each stays single", cluster.LeaseTime, c.PlacesAUnit, func() (string, bool) {
				units := c.Units("a11-*")
				return cluster.Summary(units), strings.Count(cluster.Summary(units), " active/running") == 3 &&
					strings.Count(cluster.Summary(units), "\n") == 2
			})
		})
	})
}

// TestShutdownHandsOver: a machine that shuts down hands its units over at
// once; one that is removed goes from the list.
func TestShutdownHandsOver(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "a16"})
	c.Ctl("start", c.File("a16.service", cluster.Sleeper("")))
	machine := c.Active("a16.service")["a16.service"].Hostname
	c.On(machine, "systemctl", "poweroff") // the shutdown may kill the command
	begun := time.Now()
	c.Eventually("the unit is active elsewhere", cluster.Failover, func() (string, bool) {
		units := c.Units("a16.service")
		if len(units) != 1 || len(units[0].States) != 1 {
			return cluster.Summary(units), false
		}
		s := units[0].States[0]
		return cluster.Summary(units), s.Hostname != machine && s.Active == "active"
	})
	t.Logf("active elsewhere %v after the shutdown began", time.Since(begun).Round(time.Second/10))
	c.Eventually(machine+" can be removed", time.Minute, func() (string, bool) {
		r := c.Try("machine", "remove", machine)
		return r.String(), r.Code == 0
	})
	c.Eventually("it is gone from the list", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("list-machines", "--no-legend", "--fields", "hostname")
		return seen, !strings.Contains(seen, machine)
	})
}

// TestMassLossMovesNothing: more than half of the machines vanish, and
// nothing moves until they are back, except from one that an operator confirms
// dead.
func TestMassLossMovesNothing(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "c05", Machines: 5})
	args := []string{"start"}
	for i := range 5 {
		args = append(args, c.File(fmt.Sprintf("c05-%d.service", i),
			cluster.Sleeper("[X-Cluster]\nConflicts=c05-*.service\n")))
	}
	c.Ctl(args...)
	before := c.Active("c05-*")
	args = []string{"start"}
	for i := range 5 {
		args = append(args, c.File(fmt.Sprintf("loose-%d.service", i), cluster.Sleeper("")))
	}
	c.Ctl(args...)
	loose := c.Active("loose-*")
	maps.Copy(before, loose) // unlike the others, they would find a place
	var lost []string
	members := 0
	for _, m := range c.Machines() {
		// Three of five, of which one is a member: etcd goes on.
		if m.Member && members == 1 || len(lost) == 3 {
			continue
		}
		if m.Member {
			members++
		}
		lost = append(lost, m.Hostname)
	}
	if len(lost) != 3 {
		t.Fatalf("want one member and two others to lose, have %v of %v", lost, c.Machines())
	}
	// They must vanish at one moment. Power cuts take their time, and the first alone is no mass loss.
	if err := c.Lab.Partition(lost...); err != nil {
		t.Fatal(err)
	}
	c.CutPower(lost...)
	if err := c.Lab.Partition(); err != nil {
		t.Fatal(err)
	}
	c.Steadily("nothing moves", 50*time.Second, c.PlacesAUnit, func() (string, bool) {
		units := c.Units("c05-*", "loose-*")
		for _, u := range units {
			if len(u.States) != 1 || u.States[0].Hostname != before[u.Name].Hostname {
				return cluster.Summary(units), false
			}
		}
		return cluster.Summary(units), len(units) == len(before)
	})
	confirmOne(c, lost[0], loose)
	for _, m := range lost {
		if err := c.Lab.Start(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	c.AwaitAlive()
	c.Eventually("all are active where they were", time.Minute, func() (string, bool) {
		units := c.Units("c05-*")
		for _, u := range units {
			if len(u.States) != 1 || u.States[0].Active != "active" || u.States[0].Hostname != before[u.Name].Hostname {
				return cluster.Summary(units), false
			}
		}
		return cluster.Summary(units), true
	})
}

// confirmOne confirms that one of several missing machines is dead: its loose
// units move, those of the others stay.
func confirmOne(c *cluster.Cluster, dead string, loose map[string]cluster.UnitState) {
	c.Helper()
	c.Ctl("machine", "confirm-dead", dead)
	look := func() (string, bool) {
		units := c.Units("loose-*")
		ok := true
		for _, u := range units {
			was := loose[u.Name].Hostname
			moved := len(u.States) == 1 && u.States[0].Hostname != was
			ok = ok && moved == (was == dead) && (!moved || u.States[0].Active == "active")
		}
		return cluster.Summary(units), ok
	}
	c.Eventually("the units of "+dead+" move, and no others", cluster.Soon, look)
	c.Steadily("no others move", 5*time.Second, c.PlacesAUnit, look)
}
