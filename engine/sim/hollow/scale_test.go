//test:benchtime 1x
package hollow

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// file is what the units of the benchmarks are. The machines differ by disk and
// rack, and half of them are meant.
const file = "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nMachineMetadata=disk=ssd disk=hdd\n"

// size is a number from the environment, for smaller runs than the real ones.
func size(name string, real int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil && n > 0 {
		return min(n, real)
	}
	return real
}

func machinesMax() int { return size("CLUSTERD_SCALE_MACHINES", 10_000) }
func unitsMax() int    { return size("CLUSTERD_SCALE_UNITS", 1_000_000) }

// lease is how long the leases of n machines last: with more machines they are
// renewed less often, so that no more than 500 renewals a second are made.
func lease(n int) time.Duration { return max(5*time.Second, time.Duration(n)*3*time.Second/500) }

func config(machines, units int) fleetConfig {
	return fleetConfig{Machines: machines, Units: units, Mute: true, TTL: lease(machines), KeepAlive: lease(machines) * 3 / 10}
}

// wanted are the records of units that are to run.
func (c *control) wanted(from, to int) []registry.Op {
	c.Helper()
	h := c.file(file)
	ops := make([]registry.Op, 0, to-from)
	for n := from; n < to; n++ {
		ops = append(ops, unitOf(n, h))
	}
	return ops
}

// told waits until so many units have reached their machines, and returns when
// the last of them did.
func (c *control) told(ch *child, units int) time.Time {
	c.Helper()
	waitFor(c, "units delivered", units, 10*time.Minute, func() int { return int(ask[[2]int64](ch, "count")[0]) })
	return time.Unix(0, ask[[2]int64](ch, "last")[0])
}

// wave is some units that were placed and handed over at once: how long that
// took, and each of them from before its transaction on; compared with a bare
// etcd.
type wave struct {
	took, floor           time.Duration
	latency, floorLatency []time.Duration
}

// deliveries adds a row of medians over waves, since the machine may be busy with
// other things during some, and returns how many times the floor's rate ours is. The
// p99 of all waves' units together, which such waves decide, is shown next to them:
// the goal of 50 ms applies to it.
func (t *table) deliveries(kind string, all []wave) float64 {
	of := func(number func(wave) time.Duration) (median, most time.Duration) {
		numbers := make([]time.Duration, len(all))
		for i, w := range all {
			numbers[i] = number(w)
		}
		return quantile(numbers, 0.5), quantile(numbers, 1)
	}
	took, _ := of(func(w wave) time.Duration { return w.took })
	floor, _ := of(func(w wave) time.Duration { return w.floor })
	p50, _ := of(func(w wave) time.Duration { return quantile(w.latency, 0.5) })
	p99, worst := of(func(w wave) time.Duration { return quantile(w.latency, 0.99) })
	floorP99, floorWorst := of(func(w wave) time.Duration { return quantile(w.floorLatency, 0.99) })
	var together, floorTogether []time.Duration
	for _, w := range all {
		together, floorTogether = append(together, w.latency...), append(floorTogether, w.floorLatency...)
	}
	units, ratio := float64(len(all[0].latency)), floor.Seconds()/took.Seconds()
	ms := func(d time.Duration) time.Duration { return d.Round(time.Millisecond / 10) }
	t.row("%s\t%d\t%.0f\t%.0f\t%.0f\t%.2f\t%v\t%v\t%v\t%v\t%v\t%v\t%v", kind, len(all), units, units/took.Seconds(), units/floor.Seconds(),
		ratio, ms(p50), ms(quantile(together, 0.99)), ms(p99), ms(worst), ms(quantile(floorTogether, 0.99)), ms(floorP99), ms(floorWorst))
	return ratio
}

// latency is how long each unit took from before its assignment's transaction
// until its machine was told.
func (c *control) latency(ch *child) []time.Duration {
	return between(c.committed.all(), ask[[2][]int64](ch, "stamps")[0])
}

// BenchmarkScaleDelivery places units on 1,000 machines and hands them over: a
// hundred for each machine at once, and in waves of one for each. The floor is a
// bare etcd with as many watchers, in the same run. A wave's time runs from
// before its first write until the last machine knows. A thick one's units are
// in the registry, and known to the engine, before it is elected. Thin ones come
// first, while this process is as small as a control machine's.
func BenchmarkScaleDelivery(b *testing.B) {
	machines := min(1000, machinesMax())
	const perMachine, thickWaves, thinWaves = 100, 3, 20
	t := newTable("kind\twaves\tunits\ttold/s\tfloor/s\tratio\tp50\tp99\tof a wave\tworst\tfloor p99\tof a wave\tworst")
	b.Run("thin", func(b *testing.B) {
		bare := newBare(b, machines, thinWaves*machines)
		c := newControl(b, thinWaves*machines)
		ch := c.machines(config(machines, thinWaves*machines))
		defer c.lead()()
		all := make([]wave, thinWaves)
		for i := range all {
			from, to := i*machines, (i+1)*machines
			all[i].floor = bare.deliver(from, to, 1)
			ops := c.wanted(from, to)
			begun := time.Now()
			c.write(ops...)
			all[i].took = c.told(ch, to).Sub(begun)
		}
		ours, floors := c.latency(ch), bare.latency()
		for i := range all {
			all[i].latency, all[i].floorLatency = ours[i*machines:(i+1)*machines], floors[i*machines:(i+1)*machines]
		}
		b.ReportMetric(t.deliveries("thin", all), "told/floor")
	})
	units := machines * perMachine
	var thick []wave
	for i := range thickWaves {
		b.Run(fmt.Sprintf("thick-%d", i+1), func(b *testing.B) {
			bare := newBare(b, machines, units)
			w := wave{floor: bare.deliver(0, units, perMachine)}
			w.floorLatency = bare.latency()
			bare.end()
			c := newControl(b, units)
			ch := c.machines(config(machines, units))
			elect := c.standby()
			c.write(c.wanted(0, units)...)
			begun := elect(nameOf(units - 1))
			w.took = c.told(ch, units).Sub(begun)
			w.latency = c.latency(ch)
			b.ReportMetric(w.floor.Seconds()/w.took.Seconds(), "told/floor")
			thick = append(thick, w)
		})
	}
	if len(thick) > 0 {
		t.deliveries("thick", thick)
	}
	t.print(b)
}

// BenchmarkScaleGrowth is what one change costs in clusters of 10 to 10,000
// machines, and of 1,000 to a million units: a unit is submitted, and it counts
// how long until its machine knows, how many transactions that takes, how
// many bytes the engine writes, and which machines are woken.
func BenchmarkScaleGrowth(b *testing.B) {
	t := newTable("machines\tunits\tchange p50\tp99\ttransactions\tbytes\tmachines woken\tplaced/s")
	var sizes, costs []float64
	for machines := 10; machines <= min(1000, machinesMax()); machines *= 10 {
		b.Run(fmt.Sprintf("machines=%d", machines), func(b *testing.B) {
			const units = 1000
			c := newControl(b, units+changes)
			ch := c.machines(config(machines, units+changes))
			defer c.lead()()
			begun := time.Now()
			c.write(c.wanted(0, units)...)
			rate := units / c.told(ch, units).Sub(begun).Seconds()
			cost := c.changes(b, t, ch, machines, units, rate)
			sizes, costs = append(sizes, float64(machines)), append(costs, float64(cost))
		})
	}
	machines, most := machinesMax(), unitsMax()
	var filled, then []float64
	b.Run(fmt.Sprintf("machines=%d", machines), func(b *testing.B) {
		c := newControl(b, 2*most)
		ch := c.machines(config(machines, 2*most))
		defer c.lead()()
		done := 0
		for units := 1000; units <= most; units *= 10 {
			begun := time.Now()
			c.write(c.wanted(done, units)...)
			rate := float64(units-done) / c.told(ch, units).Sub(begun).Seconds()
			cost := c.changes(b, t, ch, machines, units, rate)
			filled, then = append(filled, float64(units)), append(then, float64(cost))
			done = units + changes
		}
	})
	if len(then) > 0 {
		sizes, costs = append(sizes, float64(machines)), append(costs, then[0])
		t.row("a change's time grows with the power of\t\t\t\t\t\t\t")
		t.row("%.2f\t%.2f\t\t\t\t\t\t", slope(sizes, costs), slope(filled, then))
	}
	t.print(b)
}

// changes is how many single changes are measured.
const changes = 100

// changes makes single changes, one after another, and returns the median time.
func (c *control) changes(b *testing.B, t *table, ch *child, machines, units int, rate float64) time.Duration {
	c.Helper()
	time.Sleep(time.Second) // what came before has ended
	ask[[]int64](ch, "woken")
	commits, bytes, from := c.store.commits.Load(), c.store.bytes.Load(), c.revision()
	ops := c.wanted(units, units+changes)
	from++ // the file
	var took []time.Duration
	for i, op := range ops {
		begun := time.Now()
		c.write(op)
		took = append(took, c.told(ch, units+i+1).Sub(begun))
	}
	time.Sleep(200 * time.Millisecond)
	var woken int64
	for _, n := range ask[[]int64](ch, "woken") {
		woken += n
	}
	p50, p99 := quantile(took, 0.5), quantile(took, 0.99)
	t.row("%d\t%d\t%v\t%v\t%.2f\t%.0f\t%.2f\t%.0f", machines, units, p50.Round(time.Microsecond*10), p99.Round(time.Microsecond*10),
		float64(c.revision()-from)/changes, float64(c.store.bytes.Load()-bytes)/changes, float64(woken)/changes, rate)
	b.ReportMetric(float64(c.store.commits.Load()-commits)/changes, "engine-txns/change")
	return p50
}

// slope is the exponent by which y grows with x.
func slope(x, y []float64) float64 {
	var sx, sy, sxx, sxy float64
	for i := range x {
		lx, ly := math.Log(x[i]), math.Log(y[i])
		sx, sy, sxx, sxy = sx+lx, sy+ly, sxx+lx*lx, sxy+lx*ly
	}
	n := float64(len(x))
	return (n*sxy - sx*sy) / (n*sxx - sx*sx)
}

// BenchmarkScaleMillion places a million units on 10,000 machines and hands
// them over, the submission included; once with the machines reporting back what
// they have. The floor is a bare etcd. In the end nothing happens for a while, and
// another engine takes over from nothing.
func BenchmarkScaleMillion(b *testing.B) {
	machines, units := machinesMax(), unitsMax()
	t := newTable("machines\tunits\treports\tsubmitted\tdelivered\tbare etcd\tratio\treported\tCPU control\tCPU machines\tRSS control\tRSS machines")
	for _, mute := range []bool{true, false} {
		b.Run(fmt.Sprintf("reports=%v", !mute), func(b *testing.B) {
			floor := million(b, machines, units)
			c := newControl(b, units+takeovers)
			conf := config(machines, units+takeovers)
			conf.Mute = mute
			ch := c.machines(conf)
			resign := c.lead()
			defer func() { resign() }()
			ops := c.wanted(0, units)
			own, its := ownUsage(), ask[usage](ch, "usage")
			begun := time.Now()
			c.write(ops...)
			submitted := time.Since(begun)
			delivered := c.told(ch, units).Sub(begun)
			reported := ""
			if !mute {
				waitFor(c, "units reported", units, 10*time.Minute, func() int { return c.count(registry.ObservedPrefix) })
				reported = time.Since(begun).Round(time.Second / 10).String()
			}
			ownNow, itsNow := ownUsage(), ask[usage](ch, "usage")
			t.row("%d\t%d\t%v\t%.1fs\t%.1fs\t%.1fs\t%.2f\t%s\t%.0fs\t%.0fs\t%d MiB\t%d MiB", machines, units, !mute, submitted.Seconds(), delivered.Seconds(),
				floor.Seconds(), delivered.Seconds()/floor.Seconds(), reported,
				(ownNow.CPU - own.CPU).Seconds(), (itsNow.CPU - its.CPU).Seconds(), ownNow.RSS>>20, itsNow.RSS>>20)
			b.ReportMetric(delivered.Seconds(), "s-delivered")
			if mute {
				c.idle(b)
				resign()
				resign = c.takeover(b, ch, units)
			}
		})
	}
	t.print(b)
}

// idle counts what is written while nothing happens.
func (c *control) idle(b *testing.B) {
	const calm = 20 * time.Second
	time.Sleep(5 * time.Second)
	before := c.revision()
	time.Sleep(calm)
	b.ReportMetric(float64(c.revision()-before)/calm.Seconds()*60, "idle-writes/min")
}

// takeovers is how often one is measured.
const takeovers = 3

// takeover measures how long a new engine that knows nothing takes, until its first
// decision has reached a machine, each time compared with a bare listing of
// everything. The ratio is the median of the rounds'.
func (c *control) takeover(b *testing.B, ch *child, units int) (resign func()) {
	var ratios []float64
	for i := range takeovers {
		if resign != nil {
			resign()
		}
		c.list()     // so that neither side waits for the disk
		runtime.GC() // or one side of a round may pay for collecting what came before
		begun := time.Now()
		c.list()
		floor := time.Since(begun)
		c.write(c.wanted(units+i, units+i+1)...)
		runtime.GC()
		begun = time.Now()
		resign = c.lead()
		took := c.told(ch, units+i+1).Sub(begun)
		ratios = append(ratios, took.Seconds()/floor.Seconds())
		fmt.Printf("cold leader at %d units: first decision after %v, listing alone %v, ratio %.2f\n",
			units, took.Round(time.Millisecond), floor.Round(time.Millisecond), ratios[i])
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[takeovers/2], "takeover/list")
	return resign
}
