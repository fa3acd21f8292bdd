package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkIdle is what a cluster of three members and an ordinary machine
// takes while nothing happens, without units and with 1,000 of them: clusterd's
// memory and CPU time on both kinds of machine, and what is written to etcd.
func BenchmarkIdle(b *testing.B) {
	c := benchCluster(b)
	if _, err := c.Lab.Add(b.Context(), lab.Kind{}); err != nil {
		b.Fatal(err)
	}
	const ordinary = "m4"
	t := newTable("idle\tRSS\tPSS\tCPU\twrites to etcd\traft entries")
	row := func(what string, u measurement.Usage, over time.Duration) {
		writes := fmt.Sprintf("%d in %v\t%d", u.Writes, over, u.Entries)
		if !u.Member {
			writes = "\t"
		}
		t.row("%s\t%.1f MiB\t%.1f MiB\t%.2f %%\t%s", what, u.RSS, u.PSS, u.CPU, writes)
	}
	all := []string{"m1", "m2", "m3", ordinary}
	const calm = 15 * time.Second
	const minute = time.Minute
	cluster.Pause(c, 5*time.Second) // until what joining began has ended
	empty := measurement.Idle(c, all, calm)
	row("member, no units", measurement.Most(empty[:3]), calm)
	row("ordinary machine, no units", empty[3], calm)

	c.Ctl(append([]string{"start"}, submitInstances(c, 1000)...)...)
	cluster.Pause(c, 5*time.Second)
	full := measurement.Idle(c, all, minute)
	row("member, 1,000 units", measurement.Most(full[:3]), minute)
	row("ordinary machine, 1,000 units", full[3], minute)
	t.print(b)
	member := measurement.Most(full[:3])
	b.ReportMetric(member.RSS, "MiB-member")
	b.ReportMetric(full[3].RSS, "MiB-ordinary")
	b.ReportMetric(member.CPU, "%CPU-member")
	b.ReportMetric(float64(member.Writes), "writes/min")
	b.ReportMetric(0, "ns/op")
}
