package bench

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkHealthChecks is the CPU time of nsrun-health.service for 1,000 units with an HTTP check at its default
// interval. The units only sleep, and one site answers all their checks.
func BenchmarkHealthChecks(b *testing.B) {
	const units = 1000
	c := cluster.Boot(b, lab.Options{Name: "checks", Machines: 1})
	c.Install("site")
	c.Ctl("start", c.File("site.service", "[Service]\nExecStart=/var/lib/site site\n"))
	c.Ctl("submit", c.File("checked@.service", cluster.Sleeper("[X-Cluster]\nHealthCheck=http://:8080/up\n")))
	start := []string{"start"}
	for i := range units {
		start = append(start, fmt.Sprint("checked@", i))
	}
	c.Ctl(start...)
	c.Eventually("all units are healthy", 5*time.Minute, func() (string, bool) {
		healthy := strings.Count(c.Ctl("list-units", "checked@*"), " healthy")
		return strconv.Itoa(healthy), healthy == units
	})
	cluster.Pause(c, 15*time.Second)
	used := func() time.Duration {
		const sum = `cat /proc/$(systemctl show --value -p MainPID nsrun-health)/task/*/schedstat | awk '{s += $1} END {printf "%.0f", s}'`
		ns, err := strconv.ParseInt(strings.TrimSpace(c.Must("m1", "sh", "-c", sum)), 10, 64)
		if err != nil {
			b.Fatal(err)
		}
		return time.Duration(ns)
	}
	before := used()
	cluster.Pause(c, time.Minute)
	percent := 100 * (used() - before).Seconds() / time.Minute.Seconds()
	goal.AtMost(b, "percent of a core for 1,000 HTTP checks", percent, 2)
	b.ReportMetric(percent, "%CPU")
	b.ReportMetric(0, "ns/op")
}
