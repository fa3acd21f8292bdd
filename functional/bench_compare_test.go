package functional

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/goal"
	"github.com/clusterd/clusterd/functional/lab"
)

var against = flag.String("against", thirdRelease, "directory with the release that comparing benchmarks measure, too")

// The most that this build may take, as ratios to the release. Fewer rounds vary more.
const (
	timeRatioMax   = 1.15
	manyRatioMax   = 1.25 // for the start of 1,000 units
	memoryRatioMax = 1.2
	idleRatioMax   = 1.3
)

// BenchmarkCompare measures what users feel, in turns on a cluster of a release and on one of this
// build. Both are up all the time, so that each disturbs the other alike.
func BenchmarkCompare(b *testing.B) {
	released := ownCluster(b, lab.Options{Name: benchName() + "-old", Bin: *against}).with(*against, "")
	c := &comparison{
		sides: [2]*cluster{released, benchCluster(b)},
		table: newTable(fmt.Sprintf("median\trelease %s\tthis build\tratio\tsystemctl\tthis build's ratio to it", filepath.Base(*against))),
	}
	c.atRest("no units")
	c.version()
	c.startOne()
	c.startMany()
	c.atRest("1,000 units")
	c.table.print(b)
	b.ReportMetric(0, "ns/op")
}

// comparison has the release on side 0, and this build on side 1.
type comparison struct {
	sides [2]*cluster
	table *table
}

var comparedMachines = []string{"m1", "m2", "m3"}

// inTurns calls measure for both sides in each round; they take turns at going first.
func (c *comparison) inTurns(rounds int, measure func(round, side int, on *cluster)) {
	for round := range rounds {
		for _, side := range []int{round % 2, 1 - round%2} {
			measure(round, side, c.sides[side])
		}
	}
}

// times adds a row, and fails if the ratio to the release is above most.
// Its ratios are medians of the rounds' ratios; floor may be nil.
func (c *comparison) times(what string, took [2][]time.Duration, floor []time.Duration, most float64) {
	goal.AtMost(c.sides[1], what+", ratio to the release", middle(ratios(took[1], took[0])), most)
	median := func(all []time.Duration) string { return ms(middle(slices.Clone(all))) }
	toFloor := "\t"
	if floor != nil {
		toFloor = fmt.Sprintf("%s\t%.2f", median(floor), middle(ratios(took[1], floor)))
	}
	c.table.row("%s\t%s\t%s\t%.2f\t%s", what, median(took[0]), median(took[1]), middle(ratios(took[1], took[0])), toFloor)
}

func (c *comparison) version() {
	var took [2][]time.Duration
	c.inTurns(201, func(_, side int, on *cluster) { took[side] = append(took[side], on.timed("version")) })
	c.times("clusterctl version", took, nil, timeRatioMax)
}

func (c *comparison) startOne() {
	for _, kind := range []struct{ name, what, text string }{
		{"plain", "a new file", sleeper("")},
		{"ready", "a new file whose program reports readiness", reporter},
	} {
		var returned, active, floor [2][]time.Duration
		c.inTurns(21, func(round, side int, on *cluster) {
			name, text := fmt.Sprintf("%s-%d.service", kind.name, round), fmt.Sprintf("%s# new %d\n", kind.text, round)
			floor[side] = append(floor[side], on.startLocal(name, text))
			r, a := on.startTimed(name, on.file(name, text))
			returned[side], active[side] = append(returned[side], r), append(active[side], a)
		})
		c.times("start of "+kind.what+" returns", returned, floor[1], timeRatioMax)
		c.times(kind.what+" is active", active, floor[1], timeRatioMax)
		if kind.name == "ready" {
			goal.AtMost(c.sides[1], "start of "+kind.what+", ratio to systemctl", middle(ratios(returned[1], floor[1])), 2.5)
		} else {
			goal.AtMost(c.sides[1], "start of "+kind.what+", ms more than systemctl", (middle(returned[1])-middle(floor[1])).Seconds()*1000, 175)
		}
	}
}

// startMany leaves the units running.
func (c *comparison) startMany() {
	const units, rounds = 1000, 3
	var names []string
	for _, on := range c.sides {
		names = on.submitInstances(units)
	}
	own := c.sides[1]
	own.writeLocal(comparedMachines, units)
	var took [2][]time.Duration
	var floor []time.Duration
	c.inTurns(rounds, func(round, side int, on *cluster) {
		if on == own {
			floor = append(floor, own.together(comparedMachines, "systemctl start $(cat /root/local)"))
			own.together(comparedMachines, "systemctl stop $(cat /root/local)")
		}
		took[side] = append(took[side], on.timed(append([]string{"start"}, names...)...))
		if on.spread(units, comparedMachines); round < rounds-1 {
			on.ctl(append([]string{"destroy"}, names...)...)
		}
	})
	c.times("start of 1,000 units", took, floor, manyRatioMax)
}

// atRest has the most that any of the control machines takes.
func (c *comparison) atRest(with string) {
	pause(c.sides[0], 10*time.Second) // until what was begun has ended
	released, own := c.sides[0].beginIdle(comparedMachines), c.sides[1].beginIdle(comparedMachines)
	pause(c.sides[0], 30*time.Second)
	used := [2]use{most(released()), most(own())}
	goal.AtMost(c.sides[1], "RSS with "+with+", ratio to the release", used[1].rss/used[0].rss, memoryRatioMax)
	goal.AtMost(c.sides[1], "CPU at rest with "+with+", ratio to the release", used[1].cpu/used[0].cpu, idleRatioMax)
	c.table.row("RSS of a control machine, %s\t%.1f MiB\t%.1f MiB\t%.2f\t\t", with, used[0].rss, used[1].rss, used[1].rss/used[0].rss)
	c.table.row("  its CPU at rest\t%.2f %%\t%.2f %%\t%.2f\t\t", used[0].cpu, used[1].cpu, used[1].cpu/used[0].cpu)
}
