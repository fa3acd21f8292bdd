package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Soon is how long anything may take that needs no timeout to pass first: on
// two busy cores even a second can be long.
const Soon = 30 * time.Second

// Eventually waits until look succeeds; it says what it sees meanwhile.
func (c *Cluster) Eventually(what string, within time.Duration, look func() (seen string, ok bool)) {
	c.Helper()
	begun := time.Now()
	for {
		seen, ok := look()
		if ok {
			return
		}
		if time.Since(begun) > within {
			c.Fatalf("not within %v: %s; last seen:\n%s", within, what, seen)
		}
		c.BackOff(begun)
	}
}

// BackOff pauses between two polls of a wait. The longer that has lasted, the longer the pause:
// most polls start clusterctl, and other tests need the processors, too.
func (c *Cluster) BackOff(begun time.Time) {
	growth := time.Since(begun) / 8
	longest := time.Second
	if _, measures := c.TB.(*testing.B); measures {
		growth = time.Since(begun) / 20
		longest = time.Second / 2
	}
	Pause(c, min(100*time.Millisecond+growth, longest))
}

// Steadily fails as soon as look fails, for the given time. That nothing happened proves little
// by itself: sign then shows that whoever could have done harm is at work.
func (c *Cluster) Steadily(what string, during time.Duration, sign func(), look func() (seen string, ok bool)) {
	c.Helper()
	begun := time.Now()
	still := func() {
		c.Helper()
		if seen, ok := look(); !ok {
			c.Fatalf("%s: no more after %v; seen:\n%s", what, time.Since(begun).Round(time.Second/10), seen)
		}
	}
	for ; time.Since(begun) < during; c.BackOff(begun) {
		still()
	}
	sign()
	still()
}

// Pause sleeps, and ends the test if that is interrupted meanwhile.
func Pause(c *Cluster, d time.Duration) {
	select {
	case <-c.Context().Done():
		c.Fatal("interrupted")
	case <-time.After(d):
	}
}

// Says waits until a unit's journal has a text. A container's lines get there by way of
// nsrun-output, some time after they were written.
func (c *Cluster) Says(machine, unit, text string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("%s says %q", unit, text), Soon, func() (string, bool) {
		seen := c.Must(machine, "journalctl", "-o", "cat", "-u", unit)
		return seen, strings.Contains(seen, text)
	})
}

// TrialLimit bounds each command and each wait of a trial.
const TrialLimit = 3 * time.Minute

// PollEvery is eventually at a fixed interval, for waits whose end is measured or whose polls are costly.
func (c *Cluster) PollEvery(interval time.Duration, what string, isDone func() bool) {
	c.Helper()
	for begun := time.Now(); !isDone(); Pause(c, interval) {
		if time.Since(begun) > TrialLimit {
			c.Fatalf("not within %v: %s", TrialLimit, what)
		}
	}
}

// ComesToPrint repeats a command until its output has a text. All white space counts as one blank.
func (c *Cluster) ComesToPrint(want string, args ...string) {
	c.Helper()
	c.Eventually(strings.Join(args, " ")+" prints "+want, CopyFailover, func() (string, bool) {
		r := c.Try(args...)
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), want)
	})
}

// LeaseTime is longer than every lease of a cluster with its defaults.
const LeaseTime = 12 * time.Second

// Failover is how long a unit may be down when its machine dies.
const Failover = 45 * time.Second

// CopyFailover includes the fence, and a new leader.
const CopyFailover = 2 * time.Minute

// RecoveryLimit is how long a cluster may take to be well again after a boot.
const RecoveryLimit = 3 * time.Minute
