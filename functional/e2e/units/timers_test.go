package units

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestNoTimerOnTwoMachines has a timer elapse every 2 s. Its machine is cut off until the
// timer is elsewhere, then the cluster loses its majority: once it is back, what another timer
// there was to start meanwhile is made up for.
func TestNoTimerOnTwoMachines(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "d13", Config: cluster.QuickLeases})
	c.Ctl("submit", c.File("tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'read -r up rest </proc/uptime; echo $$up $$$$ 0 >>/var/tmp/tick.lives'\n"))
	c.Ctl("start", c.File("tick.timer", "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=50ms\n"))
	from := c.Active("tick.timer")["tick.timer"].Hostname
	runsOn(c, from, 0)
	cut := uptime(t)
	if err := c.Lab.Partition(from); err != nil {
		t.Fatal(err)
	}
	c.Eventually("it elapses elsewhere", cluster.Failover, func() (string, bool) {
		last := lastRun(c)
		return last.String(), last.Machine != from
	})
	to := lastRun(c).Machine
	if err := c.Lab.Heal(); err != nil {
		t.Fatal(err)
	}
	c.AwaitAlive()
	runsOn(c, to, uptime(t)+4*time.Second)
	lives := livesOf(c, "tick")
	slices.SortFunc(lives, func(a, b measurement.Life) int { return cmp.Compare(a.From, b.From) })
	for i, l := range lives[1:] {
		if before := lives[i]; l.Machine != before.Machine && (l.Machine != to || l.From-before.From < time.Second) {
			t.Errorf("it ran on %s, and then on %s", before, l)
		}
	}
	t.Logf("cut off at %v: %v", cut, lives)

	c.Ctl("submit", c.File("once.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'read -r up rest </proc/uptime; echo $$up $$$$ 0 >>/var/tmp/once.lives'\n"))
	c.Ctl("start", c.File("once.timer", "[X-Cluster]\nMachineOf=tick.timer\n[Timer]\nOnActiveSec=15\nAccuracySec=50ms\n"))
	others := slices.DeleteFunc(c.Running(), func(m string) bool { return m == to })
	for _, m := range others {
		if err := c.Lab.Pause(m); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("both timers elapse while nobody can say where they belong, and start nothing", cluster.Soon, func() (string, bool) {
		last := lastRun(c)
		elapsed := c.Show(to, "once.timer", "LastTriggerUSecMonotonic")["LastTriggerUSecMonotonic"]
		return fmt.Sprintf("%s, once.timer at %s", last, elapsed), elapsed != "0" && uptime(t)-last.From > 5*time.Second
	})
	if active := c.Show(to, "tick.timer", "ActiveState")["ActiveState"]; active != "active" {
		t.Errorf("tick.timer is %s while the registry can't be reached", active)
	}
	if early := livesOf(c, "once"); len(early) > 0 {
		t.Errorf("without the registry it started %v", early)
	}
	for _, m := range others {
		if err := c.Lab.Resume(m); err != nil {
			t.Fatal(err)
		}
	}
	runsOn(c, to, uptime(t))
	c.Eventually("what was missed is made up for", cluster.Soon, func() (string, bool) {
		runs := livesOf(c, "once")
		return fmt.Sprint(runs), len(runs) == 1 && runs[0].Machine == to
	})
}

// runsOn waits until the timer's last run is on a machine, and after a moment.
func runsOn(c *cluster.Cluster, machine string, after time.Duration) {
	c.Helper()
	c.Eventually("tick runs on "+machine, cluster.Soon, func() (string, bool) {
		last := lastRun(c)
		return last.String(), last.Machine == machine && last.From > after
	})
}

func lastRun(c *cluster.Cluster) measurement.Life {
	lives := livesOf(c, "tick")
	if len(lives) == 0 {
		return measurement.Life{}
	}
	return slices.MaxFunc(lives, func(a, b measurement.Life) int { return cmp.Compare(a.From, b.From) })
}

// livesOf reads what a unit's program wrote on all machines: since when the host is up, its own
// pid, and its token.
func livesOf(c *cluster.Cluster, name string) []measurement.Life {
	c.Helper()
	status, err := c.Lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	var all []measurement.Life
	for _, m := range status {
		text, err := os.ReadFile(filepath.Join(c.Lab.Dir(m.Name), "tmp", name+".lives"))
		if err != nil && !os.IsNotExist(err) {
			c.Fatal(err)
		}
		all = append(all, measurement.LivesIn(m.Name, text)...)
	}
	return all
}

// uptime is the time since the host was booted.
func uptime(t testing.TB) time.Duration {
	t.Helper()
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		t.Fatal(err)
	}
	seconds, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(seconds * float64(time.Second))
}
