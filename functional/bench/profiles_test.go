package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkBoot measures the time until multi-user.target with our units and without, in turns.
// The machine has a compose project with a route and a pool.
func BenchmarkBoot(b *testing.B) {
	const rounds = 5
	const addedMax = time.Second
	for _, profile := range cluster.AllProfiles {
		b.Run(string(profile), func(b *testing.B) {
			c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "boot", Machines: 1, Profiles: []lab.Profile{profile}}))
			c.Ctl("ingress", "enable")
			c.Ctl("apply", "--yes", c.File("compose.yaml", fmt.Sprint("name: site\n", packaging.EveryFeature)))
			var with, without []time.Duration
			for range rounds {
				c.Must("m1", "systemctl", "disable", "clusterd")
				without = append(without, c.RebootOnly("m1"))
				c.Must("m1", "systemctl", "enable", "clusterd")
				with = append(with, c.RebootAndWait("m1"))
				c.BecomeActive("site-web")
			}
			slices.Sort(with)
			slices.Sort(without)
			floor := without[rounds/2]
			added := with[rounds/2] - without[rounds/2]
			b.ReportMetric(floor.Seconds(), "without-s")
			b.ReportMetric(added.Seconds(), "added-s")
			goal.AtMost(b, fmt.Sprint("seconds that our units add to a boot of ", floor), added.Seconds(), addedMax.Seconds())
		})
	}
}
