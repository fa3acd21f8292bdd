package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// BenchmarkStatusOfMany times status and show with a pattern that matches 1,000 running units.
func BenchmarkStatusOfMany(b *testing.B) {
	c := benchCluster(b)
	c.Ctl("submit", c.File("hello@.service", cluster.Sleeper("")))
	start := []string{"start"}
	for i := range 1000 {
		start = append(start, fmt.Sprintf("hello@%d.service", i+1))
	}
	c.Ctl(start...)
	for _, verb := range []string{"status", "show"} {
		begun := time.Now()
		c.Ctl(verb, "hello@?*")
		b.ReportMetric(time.Since(begun).Seconds(), "s/"+verb)
	}
	b.ReportMetric(0, "ns/op")
}
