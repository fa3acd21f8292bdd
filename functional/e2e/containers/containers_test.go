package containers

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestClassicUnit runs the unit everybody begins with, and the same as it
// was written for docker.
//
//test:systemd it hands a container over to systemd
//test:main the busybox unit
func TestClassicUnit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"busybox.service", "fordocker.service"} {
		t.Run(name, func(t *testing.T) {
			c := cluster.Borrow(t)
			c.Destroyed(name)
			c.Ctl("submit", "functional/testdata/"+name)
			c.Ctl("start", name)
			where := c.Active(name)[name]
			c.Eventually("the journal has what it said", cluster.Soon, func() (string, bool) {
				seen := c.Ctl("journal", name)
				return seen, strings.Contains(seen, "Hello World")
			})
			text, err := os.ReadFile("functional/testdata/" + name)
			if err != nil {
				t.Fatal(err)
			}
			if c.Ctl("cat", name) != string(text) {
				t.Error("cat shows something else than was submitted")
			}
			cluster.HandedOver(c, where.Hostname, name)
			stopsCleanly(c, where.Hostname, name)
			c.Ctl("start", name)
			c.Active(name)
			c.Ctl("destroy", name)
			if rest := c.Units(name); len(rest) != 0 {
				t.Errorf("left after destroying: %s", cluster.Summary(rest))
			}
		})
	}
}

// nothingTimedOut fails when systemd lost patience with units: how long something takes on a
// busy machine says less.
func nothingTimedOut(c *cluster.Cluster, machine string, units ...string) {
	c.Helper()
	if log := c.Journal(machine, units...); strings.Contains(log, "timed out") {
		c.Errorf("systemd waited for a time-out of %s:\n%s", strings.Join(units, " "), log)
	}
}

// stopsCleanly stops a unit whose first process is deaf to TERM.
func stopsCleanly(c *cluster.Cluster, machine, unit string) {
	c.Helper()
	c.Ctl("stop", unit)
	nothingTimedOut(c, machine, unit)
	p := c.Show(machine, unit, "ActiveState", "Result", "LoadState")
	if p["ActiveState"] != "inactive" || p["Result"] != "success" || p["LoadState"] != "loaded" {
		c.Errorf("after stop it is %v; want it loaded, inactive and not failed", p)
	}
}

// onOneMachine starts a unit and returns where it runs.
func onOneMachine(c *cluster.Cluster, name, text string) string {
	c.Helper()
	c.Destroyed(name)
	c.Ctl("start", c.File(name, text))
	return c.Active(name)[name].Hostname
}

func TestExitCodes(t *testing.T) {
	c := cluster.Borrow(t)
	const runs = 100
	c.Destroyed("b03-exit.service")
	c.Ctl("load", c.File("b03-exit.service",
		"[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStartPre=/usr/bin/nsrun pull -q busybox\nExecStart=/usr/bin/nsrun run --rm busybox sh -c 'exit 3'\n"))
	machine := c.Units("b03-exit.service")[0].States[0].Hostname
	script := `for i in $(seq %d); do
		systemctl start --wait b03-exit 2>/dev/null
		systemctl show --value -p Result,ExecMainStatus b03-exit | tr '\n' ' '; echo
	done | sort | uniq -c`
	got := strings.Join(strings.Fields(c.Must(machine, "sh", "-c", fmt.Sprintf(script, runs))), " ")
	if want := fmt.Sprintf("%d exit-code 3", runs); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTermHandlerGetsItsTime(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "b03-term.service"
	machine := onOneMachine(c, name, "[Service]\nExecStartPre=/usr/bin/nsrun pull -q busybox\n"+
		`ExecStart=/usr/bin/nsrun run --rm --name b03term busybox sh -c 'trap "sleep 2; echo said good-bye; exit 0" TERM; echo ready; while :; do sleep 0.1; done'`+"\n")
	c.Eventually("it has its handler", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", name)
		return seen, strings.Contains(seen, "]: ready")
	})
	stopsCleanly(c, machine, name)
	c.Says(machine, name, "said good-bye")
}

// TestStopWhileStarting: systemd runs no ExecStop= then, and sleep doesn't hear its TERM. What the
// stop interrupts has not failed.
func TestStopWhileStarting(t *testing.T) {
	c := cluster.Borrow(t)
	for _, row := range []struct{ name, flags, more string }{
		{"never says that it is ready", "--sdnotify=container", "Type=notify\n"},
		{"never gets healthy", "--sdnotify=healthy --health-cmd false", "Type=notify\n"},
		{"has something follow its start", "", "ExecStartPost=/bin/sleep 1000\n"},
	} {
		const name = "b03-starting.service"
		c.Destroyed(name)
		c.Ctl("load", c.File(name, "[Service]\n"+row.more+"ExecStartPre=/usr/bin/nsrun pull -q busybox\nExecStart=/usr/bin/nsrun run --rm "+row.flags+" busybox sh -c 'echo begun "+row.name+"; exec sleep 1000'\n"))
		machine := c.Units(name)[0].States[0].Hostname
		c.Must(machine, "systemctl", "start", "--no-block", name)
		c.Says(machine, name, "begun "+row.name)
		c.Must(machine, "systemctl", "stop", name)
		nothingTimedOut(c, machine, name)
		if p := c.Show(machine, name, "ActiveState", "Result"); p["ActiveState"] != "inactive" {
			t.Errorf("a container that %s is %v when it was stopped", row.name, p)
		}
		c.Ctl("destroy", name)
	}
}

func TestLimitsAndRestart(t *testing.T) {
	c := cluster.Borrow(t)
	c.NeedsController("memory")
	const name = "b03-limit.service"
	machine := onOneMachine(c, name, "[Service]\nMemoryMax=40M\nMemorySwapMax=0\nRestart=on-failure\nRestartSec=100ms\n"+
		"ExecStartPre=/usr/bin/nsrun pull -q busybox\n"+
		`ExecStart=/usr/bin/nsrun run --rm --name b03limit --tmpfs /tmp busybox sh -c 'until test -e /tmp/grow; do sleep 0.1; done; x=$(head -c 100000000 /dev/zero | tr "\\0" a); sleep infinity'`+"\n")
	c.On(machine, "nsrun", "exec", "b03limit", "touch", "/tmp/grow") // it may be killed with the container
	c.Eventually("the workload is killed for its memory and started again", cluster.Soon, func() (string, bool) {
		p := c.Show(machine, name, "NRestarts", "Result", "ActiveState")
		return fmt.Sprint(p), p["NRestarts"] != "0"
	})
	c.Ctl("stop", name)
}

func TestKilledContainerStartsAgain(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "busybox.service"
	c.Destroyed(name)
	c.Ctl("start", "functional/testdata/"+name)
	machine := c.Active(name)[name].Hostname
	for range 5 {
		c.Must(machine, "systemctl", "kill", "-s", "KILL", name)
		c.Eventually("systemd sees it failed", cluster.Soon, func() (string, bool) {
			p := c.Show(machine, name, "ActiveState")
			return fmt.Sprint(p), p["ActiveState"] == "failed"
		})
		c.Must(machine, "systemctl", "reset-failed", name) // five starts in ten seconds are systemd's limit
		c.Must(machine, "systemctl", "start", name)
	}
	c.Ctl("destroy", name)
	if mounts := c.Must(machine, "sh", "-c", "grep -c /var/lib/nsrun/ /proc/self/mountinfo || true"); mounts != "0" {
		t.Errorf("%s mounts are left", mounts)
	}
	if out := c.Must(machine, "sh", "-c", "ls /sys/class/net | grep -v ^clusterd0"); !strings.HasPrefix(out, "eth0") { // clusterd0 is for resolved
		t.Errorf("links left: %s", out)
	}
}

// TestJournalIsQuiet runs after the others here and reads what systemd said
// of their containers.
func TestJournalIsQuiet(t *testing.T) {
	c := cluster.Borrow(t)
	for _, m := range c.Machines() {
		if out := c.Must(m.Hostname, "sh", "-c", "journalctl -b | grep 'not our child' || true"); out != "" {
			t.Errorf("machine %s: %s", m.Hostname, out)
		}
	}
}

// A JVM ends with 143 when it is asked to. That is a clean stop where somebody stops
// the unit, and a failure where the signal came from elsewhere.
func TestTermFromElsewhereRestarts(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "b03-jvm.service"
	machine := onOneMachine(c, name, "[Service]\nRestart=on-failure\nRestartSec=100ms\nExecStartPre=/usr/bin/nsrun pull -q busybox\n"+
		`ExecStart=/usr/bin/nsrun run --rm --name b03jvm busybox sh -c 'trap "exit 143" TERM; echo ready; while :; do sleep 0.1; done'`+"\n")
	ready := func(times int) {
		c.Eventually(fmt.Sprintf("it is ready, time %d", times), cluster.Soon, func() (string, bool) {
			seen := c.Must(machine, "journalctl", "-o", "cat", "-u", name)
			return seen, strings.Count(seen, "\nready") == times
		})
	}
	ready(1)
	c.Must(machine, "sh", "-c", "kill -TERM $(systemctl show --value -p MainPID "+name+")")
	ready(2)
	stopsCleanly(c, machine, name)
}

// TestOutOfMemory: a container outlives a worker that the kernel kills, and the cluster
// names memory as the cause of that, and of the end of its main process.
func TestOutOfMemory(t *testing.T) {
	c := cluster.Borrow(t)
	c.NeedsController("memory")
	const name = "b03-oom.service"
	machine := onOneMachine(c, name, `[Container]
Image=busybox
Exec=sh -c "until test -e /tmp/grow; do sleep 0.1; done; exec tail /dev/zero"
Tmpfs=/tmp
Memory=32m
HealthCmd=true
HealthInterval=1s
[Service]
MemorySwapMax=0
`)
	shows := func(want string, args ...string) (seen string) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%s says %q", args[0], want), cluster.Soon, func() (string, bool) {
			seen, _ = c.On(machine, append([]string{"clusterctl"}, args...)...)
			return seen, strings.Contains(seen, want)
		})
		return seen
	}
	shows(`Status: "healthy"`, "status", name)
	before := c.Show(machine, name, "MainPID", "ActiveState", "OOMPolicy")
	if _, code := c.On(machine, "nsrun", "exec", "systemd-b03-oom", "tail", "/dev/zero"); code != 137 {
		t.Fatalf("the worker ends with %d", code)
	}
	shows("OOM: out of memory: the kernel killed a process\n", "status", name)
	shows("out of memory on "+machine, "events", name)
	if now := c.Show(machine, name, "MainPID", "ActiveState", "OOMPolicy"); fmt.Sprint(now) != fmt.Sprint(before) || now["OOMPolicy"] != "continue" {
		t.Errorf("the unit was %v, and is %v", before, now)
	}
	c.On(machine, "nsrun", "exec", "systemd-b03-oom", "touch", "/tmp/grow") // it may be killed with the container
	shows("(out of memory)", "events", name)
	if seen := shows("which ended the last run", "status", name); strings.Contains(seen, `"healthy"`) {
		t.Errorf("a failed unit is shown as healthy:\n%s", seen)
	}
}
