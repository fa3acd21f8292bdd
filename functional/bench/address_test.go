package bench

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkFloatingAddress is how long a neighbour gets no answer at a floating address: in a drain,
// and after a power cut. The second is compared with the failover of a plain unit.
func BenchmarkFloatingAddress(b *testing.B) {
	t := newTable("no answer at a floating address\tmedian\tall")
	c := benchCluster(b)
	c.Ctl("submit", c.File("fo@.service", cluster.Sleeper("")))
	failovers := map[bool][]time.Duration{} // by whether the machine led etcd
	for round := range 6 {
		leads := round%2 == 0
		took := failover(c, round, leads)
		failovers[leads] = append(failovers[leads], took)
	}
	website.GiveIPv6(c, "m1", "m2", "m3")
	c.Ctl("start", c.File("float.service", website.FloatingService))
	measure := func(name string, rounds int, leave, back func(machine string)) time.Duration {
		var gaps, beyondFailover []time.Duration
		var shown []string
		for range rounds {
			from := c.BecomeActive("float.service")["float.service"].Hostname
			note := ""
			leads := controlplane.EtcdLeader(c, "m1", "m2", "m3") == from
			if leads {
				note = " (etcd's leader)"
			}
			gap := silence(c, from, func() { leave(from) })
			gaps, shown = append(gaps, gap), append(shown, gap.Round(time.Millisecond).String()+note)
			beyondFailover = append(beyondFailover, gap-middle(failovers[leads]))
			back(from)
		}
		goal.AtMost(b, name+", seconds more than a failover", middle(beyondFailover).Seconds(), 1)
		t.row("%s\t%.2f s\t%s", name, middle(gaps).Seconds(), strings.Join(shown, ", "))
		return middle(gaps)
	}
	report(b, measure("drain", 9, func(m string) { c.Ctl("machine", "drain", m) }, func(m string) { c.Ctl("machine", "restore", m) }), "ms/drain")
	report(b, measure("power cut", 6, func(m string) {
		if err := c.Lab.Kill(m); err != nil {
			b.Fatal(err)
		}
	}, func(m string) {
		if err := c.Lab.Start(b.Context(), m); err != nil {
			b.Fatal(err)
		}
		c.Eventually("all machines alive", time.Minute, allAlive(c))
		website.GiveIPv6(c, m)
	}), "s/power-cut")
	t.print(b)
}

// silence is the time from a machine's last answer to another's first, while leave moves the
// addresses. Of IPv4 and IPv6, the longer counts.
func silence(c *cluster.Cluster, from string, leave func()) time.Duration {
	c.Helper()
	var gaps [2]time.Duration
	var all sync.WaitGroup
	for i, ip := range []string{website.Floating4, website.Floating6} {
		c.Eventually(from+" answers", cluster.Soon, func() (string, bool) {
			return "", website.HostnameAt(c, ip, "8053", time.Second) == from
		})
		all.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for last := time.Now(); gaps[i] == 0 && time.Since(last) < time.Minute && c.Context().Err() == nil; <-tick.C {
				if name := website.HostnameAt(c, ip, "8053", 30*time.Millisecond); name == from {
					last = time.Now()
				} else if name != "" {
					gaps[i] = time.Since(last)
				}
			}
		})
	}
	leave()
	if all.Wait(); gaps[0] == 0 || gaps[1] == 0 {
		c.Fatalf("no other machine than %s answered within a minute", from)
	}
	return max(gaps[0], gaps[1])
}
