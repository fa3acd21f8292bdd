package functional

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkFloatingAddress is how long a neighbour gets no answer at a floating address: in a drain,
// and after a power cut. The second is compared with the failover of a plain unit.
func BenchmarkFloatingAddress(b *testing.B) {
	t := newTable("no answer at a floating address\tmedian\tall")
	c := benchCluster(b)
	c.ctl("submit", c.file("fo@.service", sleeper("")))
	failovers := map[bool][]time.Duration{} // by whether the machine led etcd
	for round := range 6 {
		leads := round%2 == 0
		took := c.failover(round, leads)
		failovers[leads] = append(failovers[leads], took)
	}
	c.giveIPv6("m1", "m2", "m3")
	c.ctl("start", c.file("float.service", floatingService))
	measure := func(name string, rounds int, leave, back func(machine string)) time.Duration {
		var gaps, beyondFailover []time.Duration
		var shown []string
		for range rounds {
			from := c.becomeActive("float.service")["float.service"].Hostname
			note := ""
			leads := c.etcdLeader("m1", "m2", "m3") == from
			if leads {
				note = " (etcd's leader)"
			}
			gap := c.silence(from, func() { leave(from) })
			gaps, shown = append(gaps, gap), append(shown, gap.Round(time.Millisecond).String()+note)
			beyondFailover = append(beyondFailover, gap-middle(failovers[leads]))
			back(from)
		}
		goal.AtMost(b, name+", seconds more than a failover", middle(beyondFailover).Seconds(), 1)
		t.row("%s\t%.2f s\t%s", name, middle(gaps).Seconds(), strings.Join(shown, ", "))
		return middle(gaps)
	}
	report(b, measure("drain", 9, func(m string) { c.ctl("machine", "drain", m) }, func(m string) { c.ctl("machine", "restore", m) }), "ms/drain")
	report(b, measure("power cut", 6, func(m string) {
		if err := c.lab.Kill(m); err != nil {
			b.Fatal(err)
		}
	}, func(m string) {
		if err := c.lab.Start(b.Context(), m); err != nil {
			b.Fatal(err)
		}
		c.eventually("all machines alive", time.Minute, c.allAlive)
		c.giveIPv6(m)
	}), "s/power-cut")
	t.print(b)
}

// silence is the time from a machine's last answer to another's first, while leave moves the
// addresses. Of IPv4 and IPv6, the longer counts.
func (c *cluster) silence(from string, leave func()) time.Duration {
	c.Helper()
	var gaps [2]time.Duration
	var all sync.WaitGroup
	for i, ip := range []string{floating4, floating6} {
		c.eventually(from+" answers", soon, func() (string, bool) { return "", c.hostnameAt(ip, "8053", time.Second) == from })
		all.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for last := time.Now(); gaps[i] == 0 && time.Since(last) < time.Minute && c.Context().Err() == nil; <-tick.C {
				if name := c.hostnameAt(ip, "8053", 30*time.Millisecond); name == from {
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
