package bench

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/census"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var steadyFor = flag.Duration("steady-for", 2*time.Hour, "how long BenchmarkSteadyUse runs")

// steadyInterval is the usage of both machines in a part of the run.
type steadyInterval struct {
	leastKiB map[string]int // of anonymous memory, by machine and daemon; the least has the least garbage
	control  census.Usage   // at the end, like the following
	standby  census.Pool
	// These count from the boot, on both machines together.
	copiesCPU             time.Duration
	writtenBytes, flushes int
}

func (i *steadyInterval) sample(c *cluster.Cluster, standby string) {
	*i = steadyInterval{leastKiB: i.leastKiB}
	for _, machine := range c.Running() {
		usage, err := census.Measure(c.Context(), c.Lab, machine)
		c.Check(err)
		pool, err := census.MeasurePool(c.Context(), c.Lab, machine)
		c.Check(err)
		for name, daemon := range usage.Daemons {
			key := machine + " " + name
			if least, has := i.leastKiB[key]; !has || daemon.AnonymousKiB < least {
				i.leastKiB[key] = daemon.AnonymousKiB
			}
		}
		if machine == "m1" {
			i.control = usage
		}
		if machine == standby {
			i.standby = pool
		}
		i.copiesCPU += usage.Daemons["clusterd-copies"].CPU
		i.writtenBytes += pool.WrittenBytes
		i.flushes += pool.Flushes
	}
}

// roundCost is the mean cost of a round, in terms that depend little on the host's load.
type roundCost struct{ cpuMs, writtenKiB, flushes float64 }

func (i *steadyInterval) costSince(before steadyInterval) roundCost {
	rounds := float64(i.standby.LastID - before.standby.LastID)
	return roundCost{
		cpuMs:      inMilliseconds(i.copiesCPU-before.copiesCPU) / rounds,
		writtenKiB: float64(i.writtenBytes-before.writtenBytes) / 1024 / rounds,
		flushes:    float64(i.flushes-before.flushes) / rounds,
	}
}

// BenchmarkSteadyUse shows whether memory and the cost of a replication round level off, with a
// release every 30 s and a confirmed write every 2 s. It compares the last of eight intervals with
// the fourth. etcd keeps ten minutes of history, so a run of less than an hour shows no plateau.
func BenchmarkSteadyUse(b *testing.B) {
	const intervals = 8
	const releasePause = 30 * time.Second
	c := cluster.Boot(b, lab.Options{Name: "steady", Machines: 2, Machine: lab.Kind{DiskBytes: 16 << 30}}).With("", "m1")
	c.Ctl("ingress", "enable")
	site := workloads.OpenAgingSite(c, nil, "confirm=replicated", time.Now)
	site.Keep = "1m" // by default, their records would pile up for a day
	_, standby := storage.InSync(c, "site_data")
	all := []steadyInterval{{leastKiB: map[string]int{}}}
	all[0].sample(c, standby)
	costs := []roundCost{{}}
	for n := 1; n <= intervals; n++ {
		now := steadyInterval{leastKiB: map[string]int{}}
		site.ServesThroughout(func() {
			for end := time.Now().Add(*steadyFor / intervals); time.Now().Before(end); {
				next := time.Now().Add(releasePause)
				site.Release(workloads.SmallRelease)
				cluster.Pause(c, time.Until(next))
				now.sample(c, standby)
			}
		})
		site.HasAllOrders()
		cost := now.costSince(all[n-1])
		all = append(all, now)
		costs = append(costs, cost)
		fmt.Printf("\ninterval %d at load %s: %d releases, %d orders, %d snapshots\n",
			n, measurement.HostLoad(c), site.Releases, len(site.Orders), now.standby.Snapshots)
		fmt.Printf("  a round: %.0f ms of CPU, %.0f KiB written, %.1f flushes\n", cost.cpuMs, cost.writtenKiB, cost.flushes)
		fmt.Printf("  m1's clusterd: heap goal %d KiB, %d goroutines, %d descriptors; etcd: %d keys, %d KiB\n",
			now.control.HeapGoalBytes>>10, now.control.Goroutines, now.control.Daemons["clusterd"].Descriptors,
			now.control.EtcdKeys, now.control.EtcdBytes>>10)
		fmt.Println("  anonymous memory in KiB:", now.leastKiB)
	}
	const ratio = ", ratio of the end to the middle"
	middle := all[intervals/2].leastKiB
	for _, daemon := range slices.Sorted(maps.Keys(middle)) {
		goal.AtMost(b, "memory of "+daemon+ratio, float64(all[intervals].leastKiB[daemon])/float64(middle[daemon]), 1.15)
	}
	goal.AtMost(b, "CPU for a round"+ratio, costs[intervals].cpuMs/costs[intervals/2].cpuMs, 1.15)
	goal.AtMost(b, "written for a round"+ratio, costs[intervals].writtenKiB/costs[intervals/2].writtenKiB, 1.15)
	goal.AtMost(b, "flushes for a round"+ratio, costs[intervals].flushes/costs[intervals/2].flushes, 1.15)
}
