package functional

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// failover kills a machine that has a unit, waits for the unit, and boots the
// machine again.
func (c *cluster) failover(round int, leads bool) (took time.Duration) {
	c.Helper()
	machines := []string{"m1", "m2", "m3"}
	var names []string // one will be on each machine
	for i := range machines {
		names = append(names, fmt.Sprintf("fo@%d-%d.service", round, i))
	}
	c.ctl(append([]string{"start"}, names...)...)
	leader := c.etcdLeader(machines...)
	where := c.active(names...)
	victim, lost := "", ""
	for _, name := range names {
		if m := where[name].Hostname; lost == "" && (m == leader) == leads {
			victim, lost = m, name
		}
	}
	if lost == "" {
		c.Fatalf("no unit where one is needed; etcd's leader is %s; seen: %v", leader, where)
	}
	begun := time.Now()
	if err := c.lab.Kill(victim); err != nil {
		c.Fatal(err)
	}
	c.eventually(lost+" active elsewhere", 2*time.Minute, func() (string, bool) {
		units := c.units(lost)
		took = time.Since(begun)
		for _, u := range units {
			for _, s := range u.States {
				if s.Hostname != victim && s.Active == "active" {
					return "", true
				}
			}
		}
		return summary(units), false
	})
	if err := c.lab.Start(c.Context(), victim); err != nil {
		c.Fatal(err)
	}
	c.ctl(append([]string{"destroy"}, names...)...)
	c.eventually("all machines alive", time.Minute, c.allAlive)
	return took
}

// listed is a machine as list-machines --output=json shows it.
type listed struct {
	Hostname string `json:"hostname"`
	State    string `json:"state"`
	Leader   bool   `json:"leader"`
	Member   bool   `json:"member"`
}

func (c *cluster) allAlive() (string, bool) {
	var all []listed
	c.read(&all, "list-machines", "--output=json")
	for _, m := range all {
		if m.State != "alive" {
			return fmt.Sprint(all), false
		}
	}
	return fmt.Sprint(all), len(all) > 0
}

// engineLeader is the machine whose engine leads; empty while there is none.
func (c *cluster) engineLeader() string {
	var all []listed
	c.read(&all, "list-machines", "--output=json")
	for _, m := range all {
		if m.Leader {
			return m.Hostname
		}
	}
	return ""
}

// BenchmarkCalm counts the units that move although their machine is only paused or cut off for
// a few seconds, or slow to reach. -against names a release to compare with.
func BenchmarkCalm(b *testing.B) {
	t := newTable("moves in 6 faults\tpaused 5 s\tcut off 4 s\tthree times 4.4 s, 1 s apart\t400 ms more each way, 10 s")
	for _, build := range []string{*against, bin} {
		b.Run(filepath.Base(build), func(b *testing.B) {
			c := ownCluster(b, lab.Options{Name: benchName(), Bin: build}).with(build, "")
			names := c.submitInstances(3)
			paused, cutOff, flaps, slow := c.shortFaults()
			t.row("%s\t%d\t%d\t%d\t%d", filepath.Base(build), c.moves(names, paused), c.moves(names, cutOff), c.moves(names, flaps), c.moves(names, slow))
		})
	}
	t.print(b)
}

// BenchmarkCalmReplicated has the same faults hit the primary of a replicated volume, whose
// deadline is shorter. A unit that restarts in place counts, too.
func BenchmarkCalmReplicated(b *testing.B) {
	c := ownCluster(b, lab.Options{Name: "calmcopies"})
	c.push(databasesImage)
	c.startDatabases("db", "write", "Copies=2\nMaxLoss=1min")
	restarts := func(fault func(machine string) error) (n int) {
		for range 3 {
			primary, _ := c.inSync("db-pg")
			before := c.identity(primary, "db.service")
			c.check(errors.Join(fault(primary), c.lab.Heal()))
			pause(c, 3*time.Second) // a move that is decided meanwhile
			c.eventually("all machines alive", time.Minute, c.allAlive)
			if c.answers("db", "") != primary || c.identity(primary, "db.service") != before {
				n++
			}
		}
		return n
	}
	paused, cutOff, flaps, slow := c.shortFaults()
	t := newTable("restarts in 3 faults\tpaused 5 s\tcut off 4 s\tthree times 4.4 s, 1 s apart\t400 ms more each way, 10 s")
	t.row("Copies=2\t%d\t%d\t%d\t%d", restarts(paused), restarts(cutOff), restarts(flaps), restarts(slow))
	t.print(b)
}

// shortFaults are those that should move no unit. Each returns when it is to be healed.
func (c *cluster) shortFaults() (paused, cutOff, flaps, slow func(machine string) error) {
	paused = func(m string) error { defer pause(c, 5*time.Second); return c.lab.Pause(m) }
	cutOff = func(m string) error { defer pause(c, 4*time.Second); return c.lab.Partition(m) }
	flaps = func(m string) (err error) {
		for range 3 {
			err = errors.Join(err, c.lab.Partition(m))
			pause(c, 4400*time.Millisecond)
			err = errors.Join(err, c.lab.Heal())
			pause(c, time.Second)
		}
		return err
	}
	slow = func(m string) error { defer pause(c, 10*time.Second); return c.lab.Slow(m, 400*time.Millisecond) }
	return paused, cutOff, flaps, slow
}

// moves has a fault hit each machine twice, and returns how often that moved one of the units.
func (c *cluster) moves(names []string, fault func(machine string) error) (moved int) {
	c.Helper()
	for round := range 6 {
		c.ctl(append([]string{"start"}, names...)...)
		before := c.active(names...)
		if err := errors.Join(fault(comparedMachines[round%3]), c.lab.Heal()); err != nil {
			c.Fatal(err)
		}
		pause(c, 3*time.Second) // a move that is decided meanwhile
		c.eventually("all machines alive", time.Minute, c.allAlive)
		for name, after := range c.becomeActive(names...) {
			if after.Hostname != before[name].Hostname {
				moved++
			}
		}
		c.ctl(append([]string{"destroy"}, names...)...)
	}
	return moved
}
