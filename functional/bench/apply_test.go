package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkUnchangedApply times an apply that finds 1,000 units running as their files say. The
// target is 0.3 s. The floor is list-units, which also has to read the state of each.
func BenchmarkUnchangedApply(b *testing.B) {
	const units, rounds = 1000, 21
	files := map[string]string{}
	for i := range units {
		files[fmt.Sprintf("hello-%d.service", i)] = cluster.Sleeper(fmt.Sprintf("Environment=NUMBER=%d\n", i))
	}
	template := map[string]string{"hello@.service": cluster.Sleeper(fmt.Sprintf("[X-Cluster]\nInstances=%d\n", units))}
	t := newTable("unchanged apply\tmedian\tslowest\tlist-units\tratio\tCPU of clusterctl\tCPU of clusterd")
	for _, set := range []struct {
		name  string
		files map[string]string
	}{{"files", files}, {"instances", template}} {
		b.Run(set.name, func(b *testing.B) {
			c := cluster.Boot(b, lab.Options{Name: benchName()}).With("", "m1")
			dir := b.TempDir()
			for name, text := range set.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
					b.Fatal(err)
				}
			}
			c.Ctl("apply", "--yes", "--timeout", "5m", dir)
			if active := strings.Count(c.Ctl("list-units", "--no-legend", "--fields", "unit,active"), " active\n"); active != units {
				b.Fatalf("%d units are active, want %d", active, units)
			}
			c.Ctl("apply", "--dry-run", dir) // exit code 8 if it would change anything
			var took, floor []time.Duration
			var client, server time.Duration
			for range rounds {
				floor = append(floor, timed(c, "list-units"))
				serverBefore := clusterdCPU(c, "m1")
				clientBefore := childrenCPU(c)
				took = append(took, timed(c, "apply", "--yes", dir))
				client = client + childrenCPU(c) - clientBefore
				server = server + clusterdCPU(c, "m1") - serverBefore
			}
			ratio := middle(ratios(took, floor))
			t.row("%d %s\t%s\t%s\t%s\t%.1f\t%s\t%s", units, set.name, ms(middle(took)), ms(slices.Max(took)), ms(middle(floor)), ratio, ms(client/rounds), ms(server/rounds))
			report(b, middle(took), "ms/apply")
			report(b, (client+server)/rounds, "ms-CPU/apply")
			b.ReportMetric(ratio, "x-list-units")
		})
	}
	t.print(b)
}

// clusterdCPU is the CPU time that a machine's clusterd has used, in steps of 10 ms.
func clusterdCPU(c *cluster.Cluster, machine string) time.Duration {
	return time.Duration(controlplane.Metrics(c, machine)["process_cpu_seconds_total"] * float64(time.Second))
}

// childrenCPU is the CPU time of the commands that this program has run to their end.
func childrenCPU(c *cluster.Cluster) time.Duration {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_CHILDREN, &usage); err != nil {
		c.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
