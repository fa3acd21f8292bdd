package bench

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/figures"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var (
	against       = flag.String("against", packaging.LastRelease, "directory with the release to compare this build with")
	benchProducts = flag.String("bench-products", "", "the products that BenchmarkPeers measures: clusterd, swarm, compose, release")
	benchRows     = flag.String("bench-rows", "", "the rows or trials that BenchmarkPeers and BenchmarkCompare measure")
	benchRounds   = flag.Int("bench-rounds", 1, "how often they measure each row, at least")
	benchShrink   = flag.Int("bench-shrink", 1, "divides their counts and pauses, to debug them; the figures are then void")
)

// BenchmarkPeers measures this build beside Docker Swarm and Docker Compose. A missed goal is
// marked in the table, and is no failure: the peers change, too.
func BenchmarkPeers(b *testing.B) {
	products, err := figures.SelectProducts(*benchProducts)
	if err != nil {
		b.Fatal(err)
	}
	c := compareProducts(b, products, figures.PeerRows())
	fmt.Printf("\n%s\n", c.samples.PeerTable(c.rows, products))
}

// BenchmarkCompare names each row in which this build is repeatably worse than a release.
func BenchmarkCompare(b *testing.B) {
	c := compareProducts(b, []figures.Product{figures.Build, figures.Release}, figures.Rows())
	for range figures.RoundsToConfirm - 1 {
		if again := c.samples.ToRepeat(c.rows); len(again) > 0 {
			fmt.Printf("\n%s\n", c.samples.ReleaseTable(c.rows)) // in case the run is interrupted
			c.measureRound(b, again)
		}
	}
	fmt.Printf("\n%s\n", c.samples.ReleaseTable(c.rows))
	for _, r := range c.rows {
		if verdict := c.samples.Verdict(r); verdict != figures.NoWorse {
			goal.Missed(b, fmt.Sprintf("%s: %s; to measure it again: make bench ROWS=Compare,%s", r.Title, verdict, r.Name))
		}
	}
	if own, floor, ok := c.besideSystemctl("start"); ok {
		goal.AtMost(b, "start of a new file, ms more than systemctl", own-floor, 175)
	}
	if own, floor, ok := c.besideSystemctl("start-ready"); ok {
		goal.AtMost(b, "start of a new file with readiness, ratio to systemctl", own/floor, 2.5)
	}
}

// comparison is a run of the same trials on several products. Only one lab is up at a time.
type comparison struct {
	products []figures.Product
	rows     []figures.Row
	round    int
	samples  figures.Samples
}

// compareProducts measures the rounds that the flags ask for.
func compareProducts(b *testing.B, products []figures.Product, defaults []figures.Row) *comparison {
	rows, err := figures.SelectRows(*benchRows, defaults)
	if err != nil {
		b.Fatal(err)
	}
	if min(*benchRounds, *benchShrink) < 1 {
		b.Fatal("-bench-rounds and -bench-shrink must be at least 1")
	}
	c := &comparison{products: slices.Clone(products), rows: rows}
	for range *benchRounds {
		c.measureRound(b, rows)
	}
	return c
}

func (c *comparison) measureRound(b *testing.B, rows []figures.Row) {
	c.round++
	for _, p := range c.products {
		for left := trialsOf(p, rows); len(left) > 0; {
			left = c.inNewLab(b, p, left, rows)
		}
	}
	slices.Reverse(c.products) // a host that slows down must not always hit the same product
}

// inNewLab runs trials until one leaves the lab in disorder, and returns those after it.
func (c *comparison) inNewLab(b *testing.B, p figures.Product, trials []trial, rows []figures.Row) (left []trial) {
	record := func(name string, value float64) {
		if i := slices.IndexFunc(rows, func(r figures.Row) bool { return r.Name == name }); i >= 0 {
			c.samples = append(c.samples, figures.Sample{Row: name, Product: p, Round: c.round, Value: value})
			fmt.Printf("%s  round %d  %-8s  %-24s  %s\n", time.Now().Format(time.TimeOnly), c.round, p, name, rows[i].Format(value))
		}
	}
	b.Run(string(p), func(b *testing.B) {
		bed := newTestbed(b, p)
		for i, t := range trials {
			left = trials[i+1:]
			passed := b.Run(t.name, func(b *testing.B) {
				bed.TB = b // so that a failure ends only this trial
				bed.record = func(quantity string, value float64) { record(t.name+"/"+quantity, value) }
				t.run(bed)
			})
			if !passed || bed.lostMachine {
				return
			}
		}
	})
	return left
}

func (c *comparison) besideSystemctl(trial string) (own, floor float64, ok bool) {
	own, hasOwn := c.samples.Median(trial+"/return", figures.Build)
	floor, hasFloor := c.samples.Median(trial+"/systemctl", figures.Build)
	return own, floor, hasOwn && hasFloor
}
