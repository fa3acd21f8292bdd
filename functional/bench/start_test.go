package bench

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// startTimed starts a unit by its file or name, and destroys it again. It returns how long the
// command took, and how long it took until the unit was active.
func startTimed(c *cluster.Cluster, name, argument string) (returned, active time.Duration) {
	c.Helper()
	cluster.Pause(c, 150*time.Millisecond) // a machine that has just reported something delays its next report
	begun := time.Now()
	returned = timed(c, "start", argument)
	active = c.ActiveSince(c.Active(name)[name].Hostname, name).Sub(begun)
	c.Ctl("destroy", name)
	return returned, active
}

// startLocal is how long systemctl takes to start a new file on a machine.
func startLocal(c *cluster.Cluster, name, text string) time.Duration {
	c.Helper()
	cluster.Pause(c, 150*time.Millisecond) // it finds the host as rested as clusterctl does
	return microseconds(c, c.Script("m1", stopwatch+fmt.Sprintf(`u=local-%s
write() { printf '%%b' %q > /run/systemd/system/$u; systemctl start $u; }
timed write; systemctl stop $u; rm /run/systemd/system/$u`, name, text)))[0]
}

// BenchmarkAnswers is how long people wait for a completion and for a list. Beyond 100 ms they notice.
func BenchmarkAnswers(b *testing.B) {
	c := benchCluster(b)
	c.Ctl("start", c.File("answers.service", cluster.Sleeper("")))
	t := newTable("clusterctl\ttime\tratio to clusterctl version")
	for _, args := range [][]string{{"__complete", "status", "ans"}, {"__complete", "shell", "m"}, {"list-units"}} {
		var took, floor []time.Duration
		for range 21 {
			took = append(took, timed(c, args...))
			floor = append(floor, timed(c, "version"))
		}
		ratio := middle(ratios(took, floor))
		t.row("%s\t%s\t%.1f", strings.Join(args, " "), ms(middle(took)), ratio)
		goal.AtMost(b, "clusterctl "+strings.Join(args, " ")+", ms", inMilliseconds(middle(took)), 100)
	}
	t.print(b)
	b.ReportMetric(0, "ns/op")
}

// submitInstances submits a template, and returns the names of so many instances.
func submitInstances(c *cluster.Cluster, count int) (names []string) {
	c.Helper()
	c.Ctl("submit", c.File("hello@.service", cluster.Sleeper("")))
	for i := range count {
		names = append(names, fmt.Sprintf("hello@%d.service", i+1))
	}
	return names
}

// writeLocal writes units on the machines themselves, a share on each, and
// their names to /root/local.
func writeLocal(c *cluster.Cluster, machines []string, units int) {
	c.Helper()
	share := (units + len(machines) - 1) / len(machines)
	for _, m := range machines {
		c.Script(m, fmt.Sprintf(`for i in $(seq %d); do printf '%%b' %q > /run/systemd/system/local@$i.service; echo local@$i.service; done > /root/local`,
			share, cluster.Sleeper("")))
	}
}

// together runs a script on all machines at once and returns how long the last
// took.
func together(c *cluster.Cluster, machines []string, text string) time.Duration {
	c.Helper()
	var wg sync.WaitGroup
	failed := make([]string, len(machines))
	begun := time.Now()
	for i, m := range machines {
		wg.Go(func() {
			var out bytes.Buffer
			code, err := c.Lab.Shell(c.Context(), m, []string{"bash", "-euc", text}, nil, &out, &out)
			if err != nil || code != 0 {
				failed[i] = fmt.Sprintf("exit code %d, %v: %s", code, err, out.String())
			}
		})
	}
	wg.Wait()
	took := time.Since(begun)
	for i, m := range machines {
		if failed[i] != "" {
			c.Fatalf("on %s: %s: %s", m, text, failed[i])
		}
	}
	return took
}

// spread fails unless all units are active, evenly spread over the machines.
func spread(c *cluster.Cluster, units int, machines []string) {
	c.Helper()
	count := map[string]int{}
	for _, state := range c.Active("hello@?*") {
		count[state.Hostname]++
	}
	sum := 0
	for _, m := range machines {
		sum += count[m]
		if n := count[m]; n < units/len(machines)/2 {
			c.Errorf("machine %s has %d of %d units: %v", m, n, units, count)
		}
	}
	if sum != units {
		c.Errorf("want %d units active, got %v", units, count)
	}
}
