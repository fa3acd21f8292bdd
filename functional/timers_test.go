package functional

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestNoTimerOnTwoMachines has a timer elapse every 2 s. Its machine is cut off until the
// timer is elsewhere, then the cluster loses its majority: once it is back, what another timer
// there was to start meanwhile is made up for.
func TestNoTimerOnTwoMachines(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "d13", Config: quickLeases})
	c.ctl("submit", c.file("tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'read -r up rest </proc/uptime; echo $$up $$$$ 0 >>/var/tmp/tick.lives'\n"))
	c.ctl("start", c.file("tick.timer", "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=50ms\n"))
	from := c.active("tick.timer")["tick.timer"].Hostname
	c.runsOn(from, 0)
	cut := uptime(t)
	if err := c.lab.Partition(from); err != nil {
		t.Fatal(err)
	}
	c.eventually("it elapses elsewhere", failover, func() (string, bool) {
		last := c.lastRun()
		return last.String(), last.machine != from
	})
	to := c.lastRun().machine
	if err := c.lab.Heal(); err != nil {
		t.Fatal(err)
	}
	c.awaitAlive()
	c.runsOn(to, uptime(t)+4*time.Second)
	lives := c.lives("tick")
	slices.SortFunc(lives, func(a, b life) int { return cmp.Compare(a.from, b.from) })
	for i, l := range lives[1:] {
		if before := lives[i]; l.machine != before.machine && (l.machine != to || l.from-before.from < time.Second) {
			t.Errorf("it ran on %s, and then on %s", before, l)
		}
	}
	t.Logf("cut off at %v: %v", cut, lives)

	c.ctl("submit", c.file("once.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'read -r up rest </proc/uptime; echo $$up $$$$ 0 >>/var/tmp/once.lives'\n"))
	c.ctl("start", c.file("once.timer", "[X-Cluster]\nMachineOf=tick.timer\n[Timer]\nOnActiveSec=15\nAccuracySec=50ms\n"))
	others := slices.DeleteFunc(c.running(), func(m string) bool { return m == to })
	for _, m := range others {
		if err := c.lab.Pause(m); err != nil {
			t.Fatal(err)
		}
	}
	c.eventually("both timers elapse while nobody can say where they belong, and start nothing", soon, func() (string, bool) {
		last, elapsed := c.lastRun(), c.show(to, "once.timer", "LastTriggerUSecMonotonic")["LastTriggerUSecMonotonic"]
		return fmt.Sprintf("%s, once.timer at %s", last, elapsed), elapsed != "0" && uptime(t)-last.from > 5*time.Second
	})
	if active := c.show(to, "tick.timer", "ActiveState")["ActiveState"]; active != "active" {
		t.Errorf("tick.timer is %s while the registry can't be reached", active)
	}
	if early := c.lives("once"); len(early) > 0 {
		t.Errorf("without the registry it started %v", early)
	}
	for _, m := range others {
		if err := c.lab.Resume(m); err != nil {
			t.Fatal(err)
		}
	}
	c.runsOn(to, uptime(t))
	c.eventually("what was missed is made up for", soon, func() (string, bool) {
		runs := c.lives("once")
		return fmt.Sprint(runs), len(runs) == 1 && runs[0].machine == to
	})
}

// runsOn waits until the timer's last run is on a machine, and after a moment.
func (c *cluster) runsOn(machine string, after time.Duration) {
	c.Helper()
	c.eventually("tick runs on "+machine, soon, func() (string, bool) {
		last := c.lastRun()
		return last.String(), last.machine == machine && last.from > after
	})
}

func (c *cluster) lastRun() life {
	lives := c.lives("tick")
	if len(lives) == 0 {
		return life{}
	}
	return slices.MaxFunc(lives, func(a, b life) int { return cmp.Compare(a.from, b.from) })
}
