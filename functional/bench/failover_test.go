package bench

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// failover kills a machine that has a unit, waits for the unit, and boots the
// machine again.
func failover(c *cluster.Cluster, round int, leads bool) (took time.Duration) {
	c.Helper()
	machines := []string{"m1", "m2", "m3"}
	var names []string // one will be on each machine
	for i := range machines {
		names = append(names, fmt.Sprintf("fo@%d-%d.service", round, i))
	}
	c.Ctl(append([]string{"start"}, names...)...)
	leader := controlplane.EtcdLeader(c, machines...)
	where := c.Active(names...)
	victim := ""
	lost := ""
	for _, name := range names {
		if m := where[name].Hostname; lost == "" && (m == leader) == leads {
			victim = m
			lost = name
		}
	}
	if lost == "" {
		c.Fatalf("no unit where one is needed; etcd's leader is %s; seen: %v", leader, where)
	}
	begun := time.Now()
	if err := c.Lab.Kill(victim); err != nil {
		c.Fatal(err)
	}
	c.Eventually(lost+" active elsewhere", 2*time.Minute, func() (string, bool) {
		units := c.Units(lost)
		took = time.Since(begun)
		for _, u := range units {
			for _, s := range u.States {
				if s.Hostname != victim && s.Active == "active" {
					return "", true
				}
			}
		}
		return cluster.Summary(units), false
	})
	if err := c.Lab.Start(c.Context(), victim); err != nil {
		c.Fatal(err)
	}
	c.Ctl(append([]string{"destroy"}, names...)...)
	c.Eventually("all machines alive", time.Minute, allAlive(c))
	return took
}

func allAlive(c *cluster.Cluster) func() (string, bool) {
	return func() (string, bool) {
		var all []cluster.ListedMachine
		c.Read(&all, "list-machines", "--output=json")
		for _, m := range all {
			if m.State != "alive" {
				return fmt.Sprint(all), false
			}
		}
		return fmt.Sprint(all), len(all) > 0
	}
}

// BenchmarkCalm counts the units that move although their machine is only paused or cut off for
// a few seconds, or slow to reach. -against names a release to compare with.
func BenchmarkCalm(b *testing.B) {
	t := newTable("moves in 6 faults\tpaused 5 s\tcut off 4 s\tthree times 4.4 s, 1 s apart\t400 ms more each way, 10 s")
	for _, build := range []string{*against, cluster.Bin} {
		b.Run(filepath.Base(build), func(b *testing.B) {
			c := cluster.Boot(b, lab.Options{Name: benchName(), Bin: build}).With(build, "")
			names := submitInstances(c, 3)
			paused, cutOff, flaps, slow := shortFaults(c)
			t.row("%s\t%d\t%d\t%d\t%d", filepath.Base(build), moves(c, names, paused), moves(c, names, cutOff),
				moves(c, names, flaps), moves(c, names, slow))
		})
	}
	t.print(b)
}

// BenchmarkCalmReplicated has the same faults hit the primary of a replicated volume, whose
// deadline is shorter. A unit that restarts in place counts, too.
func BenchmarkCalmReplicated(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: "calmcopies"})
	testimages.Push(c, testimages.DatabasesImage)
	startDatabases(c, "db", "write", "Copies=2\nMaxLoss=1min")
	restarts := func(fault func(machine string) error) (n int) {
		for range 3 {
			primary, _ := storage.InSync(c, "db-pg")
			before := c.Identity(primary, "db.service")
			c.Check(errors.Join(fault(primary), c.Lab.Heal()))
			cluster.Pause(c, 3*time.Second) // a move that is decided meanwhile
			c.Eventually("all machines alive", time.Minute, allAlive(c))
			if answers(c, "db", "") != primary || c.Identity(primary, "db.service") != before {
				n++
			}
		}
		return n
	}
	paused, cutOff, flaps, slow := shortFaults(c)
	t := newTable("restarts in 3 faults\tpaused 5 s\tcut off 4 s\tthree times 4.4 s, 1 s apart\t400 ms more each way, 10 s")
	t.row("Copies=2\t%d\t%d\t%d\t%d", restarts(paused), restarts(cutOff), restarts(flaps), restarts(slow))
	t.print(b)
}

// shortFaults are those that should move no unit. Each returns when it is to be healed.
func shortFaults(c *cluster.Cluster) (paused, cutOff, flaps, slow func(machine string) error) {
	paused = func(m string) error {
		defer cluster.Pause(c, 5*time.Second)
		return c.Lab.Pause(m)
	}
	cutOff = func(m string) error {
		defer cluster.Pause(c, 4*time.Second)
		return c.Lab.Partition(m)
	}
	flaps = func(m string) (err error) {
		for range 3 {
			err = errors.Join(err, c.Lab.Partition(m))
			cluster.Pause(c, 4400*time.Millisecond)
			err = errors.Join(err, c.Lab.Heal())
			cluster.Pause(c, time.Second)
		}
		return err
	}
	slow = func(m string) error {
		defer cluster.Pause(c, 10*time.Second)
		return c.Lab.Slow(m, 400*time.Millisecond)
	}
	return paused, cutOff, flaps, slow
}

// moves has a fault hit each machine twice, and returns how often that moved one of the units.
func moves(c *cluster.Cluster, names []string, fault func(machine string) error) (moved int) {
	c.Helper()
	for round := range 6 {
		c.Ctl(append([]string{"start"}, names...)...)
		before := c.Active(names...)
		if err := errors.Join(fault(comparedMachines[round%3]), c.Lab.Heal()); err != nil {
			c.Fatal(err)
		}
		cluster.Pause(c, 3*time.Second) // a move that is decided meanwhile
		c.Eventually("all machines alive", time.Minute, allAlive(c))
		for name, after := range c.BecomeActive(names...) {
			if after.Hostname != before[name].Hostname {
				moved++
			}
		}
		c.Ctl(append([]string{"destroy"}, names...)...)
	}
	return moved
}
