package functional

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkStatusOfMany times status and show with a pattern that matches 1,000 running units.
func BenchmarkStatusOfMany(b *testing.B) {
	c := benchCluster(b)
	c.ctl("submit", c.file("hello@.service", sleeper("")))
	start := []string{"start"}
	for i := range 1000 {
		start = append(start, fmt.Sprintf("hello@%d.service", i+1))
	}
	c.ctl(start...)
	for _, verb := range []string{"status", "show"} {
		begun := time.Now()
		c.ctl(verb, "hello@?*")
		b.ReportMetric(time.Since(begun).Seconds(), "s/"+verb)
	}
	b.ReportMetric(0, "ns/op")
}
