package bench

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkNewAddress is the time from a machine's change of address until clusterctl on each
// of five machines lists it as alive there, and until a unit that is started then runs on all.
func BenchmarkNewAddress(b *testing.B) {
	m := controlplane.NewMoving(cluster.Boot(b, lab.Options{Name: benchName(), Machines: 5}))
	t := newTable("another address for\tall list it: median\tslowest\ta new unit runs on all: median\tslowest")
	next := 100
	for _, kind := range []struct {
		name, metric string
		machine      func() string
	}{
		{"an ordinary machine", "s/ordinary", func() string { return m.Worker }},
		{"a control machine", "s/control", func() string {
			leader := controlplane.EtcdLeader(m.Cluster, m.Controls...)
			return m.Controls[(slices.Index(m.Controls, leader)+1)%len(m.Controls)]
		}},
		{"etcd's leader", "s/leader", func() string { return controlplane.EtcdLeader(m.Cluster, m.Controls...) }},
	} {
		var listed, runs []time.Duration
		for range 5 {
			next++
			name := kind.machine()
			unit := fmt.Sprintf("new%d.service", next)
			file := m.File(unit, "[X-Cluster]\nGlobal=yes\n"+cluster.Sleeper(""))
			m.Undisturbed(name+" gets another address", func() {
				begun := time.Now()
				m.Move(name, fmt.Sprint("10.77.0.", next))
				var all sync.WaitGroup
				for by := range m.At {
					all.Go(func() {
						m.Eventually(by+" knows", time.Minute, func() (string, bool) { return m.Knows(by, name) })
					})
				}
				all.Wait()
				listed = append(listed, time.Since(begun))
				m.Ctl("start", file)
				runs = append(runs, time.Since(begun))
			})
			m.Ctl("destroy", unit)
			cluster.Pause(m.Cluster, 5*time.Second) // etcd wants quiet between changes of its members
		}
		t.row("%s\t%.1f s\t%.1f s\t%.1f s\t%.1f s", kind.name, middle(listed).Seconds(), slices.Max(listed).Seconds(),
			middle(runs).Seconds(), slices.Max(runs).Seconds())
		report(b, middle(listed), kind.metric)
	}
	t.print(b)
}

// BenchmarkRollingReboot is M-08: five machines with 50 units are rebooted one after the other, by
// one order, and by hand. A unit counts as away from when systemd begins to stop it until systemd
// on any machine has started it.
func BenchmarkRollingReboot(b *testing.B) {
	t := newTable("five machines, 50 units\tunit-seconds lost\tlongest absence\tmoves\tmost of one unit\tfewest of 4 web instances\ttakes")
	for _, way := range []struct {
		name   string
		reboot func(*cluster.Cluster)
	}{
		{"ordered", func(c *cluster.Cluster) { c.Ctl("machine", "reboot", "--all", "--yes") }},
		{"by hand", rebootByHand},
	} {
		b.Run(way.name, func(b *testing.B) {
			c := cluster.Boot(b, lab.Options{Name: benchName(), Machines: 5})
			controlplane.Roles(c)
			c.Ctl("submit", c.File("web@.service", "[X-Cluster]\nMinAvailable=3\n"+cluster.Sleeper("")),
				c.File("task@.service", cluster.Sleeper("")))
			c.Ctl("scale", "web@", "4")
			c.Ctl("scale", "task@", "46")
			c.Eventually("all units run", cluster.Soon, runs50(c))
			begun := time.Now()
			way.reboot(c)
			c.Eventually("all units run", cluster.Soon, runs50(c))
			took := time.Since(begun)
			if boots := c.Boots(); strings.Count(boots, " 2") != 5 {
				b.Fatalf("machines were booted: %s", boots)
			}
			l := lossOf(measurement.Transitions(c), begun)
			t.row("%s\t%.1f\t%.2f s\t%d\t%d\t%d\t%.0f s", way.name, l.total.Seconds(), l.longest.Seconds(), l.moves, l.mostMoves, l.fewestWeb, took.Seconds())
			report(b, l.total, "unit-s/reboot")
			if way.name == "ordered" && (l.mostMoves > 2 || l.fewestWeb < 3) {
				b.Errorf("a unit moved %d times, and at one time %d web instances ran; want at most 2, and at least 3", l.mostMoves, l.fewestWeb)
			}
		})
	}
	t.print(b)
}

func runs50(c *cluster.Cluster) func() (string, bool) {
	return func() (string, bool) {
		seen := c.Try("list-units", "--no-legend", "--fields", "unit,active").Stdout
		return seen, strings.Count(seen, "\n") == 50 && strings.Count(seen, " active\n") == 50
	}
}

// rebootByHand types reboot on each machine, once the one before is back.
func rebootByHand(c *cluster.Cluster) {
	for _, m := range c.Running() {
		c.Must(m, "systemd-run", "--quiet", "reboot")
		c.Eventually(m+" has rebooted", time.Minute, func() (string, bool) { return c.Boots(), strings.Contains(c.Boots(), m+" 2") })
		c.Eventually("all are alive", time.Minute, allAlive(c))
		c.Eventually("all units run", time.Minute, runs50(c))
	}
}

// loss is what units went through.
type loss struct {
	total, longest              time.Duration
	moves, mostMoves, fewestWeb int
}

// lossOf adds up what happened since a time.
func lossOf(turns []measurement.Transition, since time.Time) loss {
	l := loss{fewestWeb: len(turns)}
	copies := map[string]int{}
	moves := map[string]int{}
	left := map[string]time.Time{}
	for _, t := range turns {
		if !t.Started {
			copies[t.Unit]--
			left[t.Unit] = t.At
		} else {
			copies[t.Unit]++
		}
		if t.Started && t.At.After(since) {
			l.moves++
			moves[t.Unit]++
			l.mostMoves = max(l.mostMoves, moves[t.Unit])
			if away := t.At.Sub(left[t.Unit]); copies[t.Unit] == 1 {
				l.total += away
				l.longest = max(l.longest, away)
			}
		}
		web := 0
		for name, n := range copies {
			if n > 0 && strings.HasPrefix(name, "web@") {
				web++
			}
		}
		if t.At.After(since) {
			l.fewestWeb = min(l.fewestWeb, web)
		}
	}
	return l
}

// TestLoss: if the measure were wrong, so would be the figures in the manual.
func TestLoss(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	got := lossOf([]measurement.Transition{
		{Unit: "web@1", At: at(1), Started: true}, {Unit: "web@2", At: at(1), Started: true},
		{Unit: "web@1", At: at(10), Started: false}, {Unit: "web@1", At: at(12), Started: true}, // away for 2 s
		{Unit: "web@2", At: at(20), Started: true}, {Unit: "web@2", At: at(21), Started: false}, // the new copy came first
		{Unit: "web@1", At: at(30), Started: false}, {Unit: "web@1", At: at(33), Started: true},
	}, at(5))
	if want := (loss{total: 5 * time.Second, longest: 3 * time.Second, moves: 3, mostMoves: 2,
		fewestWeb: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
