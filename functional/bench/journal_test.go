package bench

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// BenchmarkJournal is how long clusterctl takes for the last 1,000 lines of a unit that has
// logged as many on each of 20 machines. Here they share the processors of one host, so it
// also shows how long one machine's journalctl takes for 1,000 lines at the same time.
func BenchmarkJournal(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: "bench-journal", Machines: 20})
	c.Ctl("start", c.File("talk.service", "[Service]\nExecStart=/bin/sh -c 'for i in $$(seq 1000); do echo line $$i; done; exec sleep infinity'\n[X-Cluster]\nGlobal=yes\n"))
	c.Eventually("all have spoken", time.Minute, func() (string, bool) {
		ends := strings.Count(c.Ctl("journal", "--lines=-1", "--output=cat", "--grep=line 1000", "talk"), "\n")
		return strings.Repeat("x", ends), ends == 20
	})
	var took, alone []time.Duration
	for range 11 {
		begun := time.Now()
		c.Must("m1", "journalctl", "--lines=1000", "--unit=talk.service")
		alone = append(alone, time.Since(begun))
		begun = time.Now()
		out := c.Ctl("journal", "--lines=1000", "talk")
		took = append(took, time.Since(begun))
		if n := strings.Count(out, "\n"); n != 1000 {
			b.Fatalf("%d lines, want 1,000", n)
		}
	}
	slices.Sort(took)
	slices.Sort(alone)
	b.ReportMetric(float64(took[0].Milliseconds()), "ms-best")
	b.ReportMetric(float64(took[len(took)/2].Milliseconds()), "ms-median")
	b.ReportMetric(float64(took[len(took)/2])/float64(alone[len(alone)/2]), "times-journalctl")
	b.ReportMetric(0, "ns/op")
}
