package bench

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/census"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var sizingSample = flag.Duration("sizing-sample", time.Minute, "how long BenchmarkSizing watches each load")

// machineUse is what a lab machine has used since its boot.
type machineUse struct {
	cpu                     time.Duration
	writtenBytes, sentBytes int64 // at its disk and at its network interface
}

func (t *testbed) useOf(machine string) (u machineUse) {
	said := t.Script(machine, `awk '{printf "%.0f ", $7 * 512}' /sys/block/$(basename $(findmnt -fvno SOURCE /var))/stat
cat /sys/class/net/eth0/statistics/tx_bytes`)
	_, err := fmt.Sscan(said, &u.writtenBytes, &u.sentBytes)
	t.Check(err)
	used, err := numberAfter("usage_usec", t.machineCgroups()[machine]+"/cpu.stat")
	t.Check(err)
	u.cpu = time.Duration(used) * time.Microsecond
	return u
}

// anonymousMiB is the memory that a machine's processes share with no file, the site's included.
func (t *testbed) anonymousMiB(machine string) (sum float64) {
	for _, p := range t.machineProcesses() {
		if p.machine == machine {
			kib, _ := numberAfter("Pss_Anon:", p.proc+"/smaps_rollup") // a process that has ended has none
			sum += float64(kib) / 1024
		}
	}
	return sum
}

// BenchmarkSizing prints the manual's table: what three control machines with a small site use at
// rest, and while one customer a second stores a file.
func BenchmarkSizing(b *testing.B) {
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "sizing"}))
	c.Ctl("ingress", "enable")
	site := workloads.OpenAgingSite(c, nil, "confirm=no", time.Now)
	primary, standby := storage.InSync(c, "site_data")
	machines := []string{primary, standby, cluster.ThirdMachine(primary, standby)}
	bed := &testbed{Cluster: c}
	table := newTable("load\tmachine\tmemory\tCPU\twritten a day\tsent a day")
	watch := func(load string) {
		cluster.Pause(c, *sizingSample/2) // until the disks have what the last step wrote
		var before []machineUse
		for _, machine := range machines {
			before = append(before, bed.useOf(machine))
		}
		cluster.Pause(c, *sizingSample)
		gigabytesADay := func(bytes int64) float64 { return float64(bytes) / 1e9 * 24 / sizingSample.Hours() }
		for i, role := range []string{"holder", "standby", "third"} {
			after := bed.useOf(machines[i])
			table.row("%s\t%s\t%.0f MiB\t%.1f %%\t%.2f GB\t%.2f GB", load, role, bed.anonymousMiB(machines[i]),
				100*(after.cpu-before[i].cpu).Seconds()/sizingSample.Seconds(),
				gigabytesADay(after.writtenBytes-before[i].writtenBytes),
				gigabytesADay(after.sentBytes-before[i].sentBytes))
		}
	}
	watchWriter := func(load string) {
		crowd := site.Client().Start(b.Context(), customers.Load{Customers: 1, Pause: time.Second})
		watch(load)
		site.Orders = append(site.Orders, workloads.AllConfirmed(c, load, crowd)...)
	}
	watch("at rest")
	watchWriter("1 write a second")
	site.Option = "confirm=always"
	site.Release(workloads.SmallRelease)
	watchWriter("the same, confirmed")
	site.HasAllOrders()
	table.print(b)
}

// BenchmarkRoundWrites compares what the standby's pool writes for a confirmed order with a bare round
// of the same change, between the same pools. Both include the deletion of their snapshots.
func BenchmarkRoundWrites(b *testing.B) {
	const rounds = 60
	const samples = 3
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "roundwrites"}))
	c.Ctl("ingress", "enable")
	site := workloads.OpenAgingSite(c, nil, "confirm=always", time.Now)
	primary, standby := storage.InSync(c, "site_data")
	bare := bareRoundsOf(c, "site_data", primary, standby)
	original := bare.live
	bare.live = filepath.Join(bare.from.path, "live") // the cluster's own rounds must see no change
	c.Must(primary, "btrfs", "subvolume", "snapshot", original, bare.live)

	settled := func() census.Pool {
		cleanPools(c, standby)
		pool, err := census.MeasurePool(b.Context(), c.Lab, standby)
		c.Check(err)
		return pool
	}
	kilobytes := map[string][]float64{}
	flushes := map[string][]float64{}
	measure := func(kind string, work func()) {
		before := settled()
		work()
		after := settled()
		made := float64(after.LastID - before.LastID)
		kilobytes[kind] = append(kilobytes[kind], float64(after.WrittenBytes-before.WrittenBytes)/1000/made)
		flushes[kind] = append(flushes[kind], float64(after.Flushes-before.Flushes)/made)
	}
	for range samples {
		var orders []customers.Order
		measure("own", func() {
			crowd := site.Client().Start(b.Context(), customers.Load{Customers: 1, Pause: 20 * time.Millisecond})
			workloads.AwaitOrders(c, rounds, crowd)
			orders = workloads.AllConfirmed(c, "in a sample", crowd)
		})
		site.Orders = append(site.Orders, orders...)
		measure("bare", func() {
			for _, order := range orders {
				bare.sh(bare.from.in("cp --reflink=never %s/site_data/%s %s/site_data", original, order.ID, bare.live))
				bare.round()
			}
		})
	}
	site.HasAllOrders()
	reportFigures(b, map[string]float64{
		"kB": middle(kilobytes["own"]), "bare-kB": middle(kilobytes["bare"]),
		"flushes": middle(flushes["own"]), "bare-flushes": middle(flushes["bare"]),
	})
	goal.AtMost(b, "written, ratio to a bare round", middle(kilobytes["own"])/middle(kilobytes["bare"]), 1.1)
	goal.AtMost(b, "flushes, ratio to a bare round", middle(flushes["own"])/middle(flushes["bare"]), 1.3)
}
