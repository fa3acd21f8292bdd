package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

func TestSubmitAndDestroyInstances(t *testing.T) {
	c := cluster.Borrow(t)
	template := c.File("a03@.service", cluster.Sleeper(""))
	var instances []string
	for i := range 9 {
		instances = append(instances, fmt.Sprintf("a03@%d.service", i+1))
	}
	c.Destroyed("a03@.service")
	c.Ctl("submit", template)
	for round := range 2 {
		c.Ctl(append([]string{"submit"}, instances...)...)
		got := strings.Fields(c.Ctl("list-unit-files", "--no-legend", "--fields", "unit", "a03@?*.service"))
		if strings.Join(got, " ") != strings.Join(instances, " ") {
			t.Errorf("round %d: want %v, got %v", round, instances, got)
		}
		c.Ctl(append([]string{"destroy"}, instances...)...)
		if rest := c.Ctl("list-unit-files", "--no-legend", "--fields", "unit", "a03@?*.service"); rest != "" {
			t.Errorf("round %d: left after destroying: %s", round, rest)
		}
	}
}

func TestLoadAndUnload(t *testing.T) {
	c := cluster.Borrow(t)
	var names []string
	for i := range 6 {
		names = append(names, fmt.Sprintf("a04-%d.service", i+1))
	}
	c.Destroyed(names...)
	for _, name := range names {
		c.Ctl("submit", c.File(name, cluster.Sleeper("")))
	}
	for round := range 2 {
		c.Ctl(append([]string{"load"}, names...)...)
		units := c.Units("a04-*")
		for _, u := range units {
			if len(u.States) != 1 || u.States[0].Load != "loaded" || u.States[0].Active != "inactive" {
				t.Errorf("round %d: want each loaded once and inactive; seen:\n%s", round, cluster.Summary(units))
			}
		}
		if len(units) != len(names) {
			t.Errorf("round %d: want %d rows, got %d:\n%s", round, len(names), len(units), cluster.Summary(units))
		}
		c.Ctl(append([]string{"unload"}, names...)...)
		if rest := c.Units("a04-*"); len(rest) != 0 {
			t.Errorf("round %d: left after unloading:\n%s", round, cluster.Summary(rest))
		}
	}
}

func TestStartStopRestart(t *testing.T) {
	c := cluster.Borrow(t)
	names := []string{"a05-1.service", "a05-2.service", "a05-3.service"}
	c.Destroyed(names...)
	for _, name := range names {
		c.Ctl("submit", c.File(name, cluster.Sleeper("")))
	}
	for round := range 2 {
		c.Ctl(append([]string{"start"}, names...)...)
		where := c.Active("a05-*")
		if len(where) != len(names) {
			t.Fatalf("round %d: want %d active, got %v", round, len(names), where)
		}
		first := where[names[0]]
		before := c.Identity(first.Hostname, names[0])
		c.Ctl("restart", names[0])
		if after := c.Identity(first.Hostname, names[0]); after == before {
			t.Errorf("round %d: restart left it as it was: %s", round, after)
		}
		c.Ctl(append([]string{"stop"}, names...)...)
		units := c.Units("a05-*")
		for _, u := range units {
			if len(u.States) != 1 || u.States[0].Load != "loaded" || u.States[0].Active != "inactive" {
				t.Errorf("round %d: want each still loaded, and inactive; seen:\n%s", round, cluster.Summary(units))
			}
		}
	}
}

func TestCatReturnsBytes(t *testing.T) {
	c := cluster.Borrow(t)
	text := "# a comment\n\n; another\n[Unit]\nDescription=a \\\n  continued \\\n# in between\n line\n\n\n" +
		"[Service]\nEnvironment=LONG=" + strings.Repeat("x", 3000) + "\nExecStart=/bin/sh -c \"echo ü  \\\"two\\\"\"   \n[X-Other]\nKey = value\t\n"
	c.Destroyed("a07.service")
	c.Ctl("submit", c.File("a07.service", text))
	if got := c.Ctl("cat", "a07.service"); got != text {
		t.Errorf("got %q\nwant %q", got, text)
	}
	if got := c.Ctl("cat", "a07"); got != text {
		t.Error("cat without the suffix differs")
	}
}

func TestStatusAndJournal(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("a08.service")
	c.Ctl("start", c.File("a08.service", "[Service]\nExecStart=/bin/sh -c 'echo said-by-a08; exec sleep infinity'\n"))
	status := c.Ctl("status", "a08")
	for _, want := range []string{"Loaded: loaded", "Active: active"} {
		if !strings.Contains(status, want) {
			t.Errorf("status lacks %q: %s", want, status)
		}
	}
	c.Eventually("the journal has what it said", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "a08")
		return seen, strings.Contains(seen, "said-by-a08")
	})
	c.Ctl("stop", "a08")
	if r := c.Try("status", "a08"); r.Code != 3 || !strings.Contains(r.Stdout, "Loaded: loaded") {
		t.Errorf("status of a stopped unit: want exit code 3 and loaded, got %v", r)
	}
}

func TestUnknownUnits(t *testing.T) {
	c := cluster.Borrow(t)
	for _, verb := range []string{"start", "stop", "load", "unload", "destroy", "restart", "cat", "status", "journal"} {
		c.Refused(4, []string{"a09-nobody.service"}, verb, "a09-nobody")
	}
	c.Refused(2, []string{"a09.service:2"}, "submit", c.File("a09.service", "[Service]\nnonsense\n"))
	if r := c.Try("cat", "a09"); r.Code != 4 {
		t.Errorf("a file that doesn't parse has become known: %v", r)
	}
}

func TestBadUnitsHoldUpNobody(t *testing.T) {
	c := cluster.Borrow(t)
	bad := map[string]string{
		"c04-fails.service":  "[Service]\nExecStart=/bin/false\nType=oneshot\n",
		"c04-hangs.service":  "[Service]\nType=oneshot\nTimeoutStartSec=infinity\nExecStart=/bin/sleep infinity\n",
		"c04-loops.service":  "[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=/bin/sh -c 'exit 1'\nRestart=always\nRestartSec=100ms\n",
		"c04-absent.service": "[Service]\nExecStart=/no/such/program\n",
	}
	for name, text := range bad {
		c.Destroyed(name)
		c.Ctl("start", "--no-block", c.File(name, text))
	}
	var good []string
	for i := range 6 {
		good = append(good, fmt.Sprintf("c04-good-%d.service", i))
		c.Destroyed(good[i])
	}
	args := []string{"start"}
	for _, name := range good {
		args = append(args, c.File(name, cluster.Sleeper("")))
	}
	c.Ctl(args...)
	if got := len(c.Active("c04-good-*")); got != len(good) {
		t.Errorf("%d of %d good units are active", got, len(good))
	}
	c.Eventually("the failed one is shown as failed", cluster.Soon, func() (string, bool) {
		seen := cluster.Summary(c.Units("c04-fails.service", "c04-absent.service"))
		return seen, strings.Count(seen, "failed/failed") == 2
	})
	c.Ctl("stop", "c04-hangs.service")
}

func TestDestroyRunsExecStop(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("c09-stop.service")
	c.Ctl("start", c.File("c09-stop.service",
		"[Service]\nExecStart=/bin/sleep infinity\nExecStop=/bin/sh -c 'sleep 1; echo stopped >> /var/tmp/c09'\n"))
	machine := c.Active("c09-stop*")["c09-stop.service"].Hostname
	c.Ctl("destroy", "c09-stop.service")
	if got := c.Must(machine, "cat", "/var/tmp/c09"); got != "stopped" {
		t.Errorf("ExecStop= left %q", got)
	}
	c.Must(machine, "rm", "/var/tmp/c09")
}

// TestNoGhosts creates and destroys, and compares what the cluster shows
// with what each machine's own systemd has.
func TestNoGhosts(t *testing.T) {
	c := cluster.Borrow(t)
	const rounds, each = 4, 20
	c.Destroyed("c09@.service")
	c.Ctl("submit", c.File("c09@.service", cluster.Sleeper("")))
	var names []string
	for i := range each {
		names = append(names, fmt.Sprintf("c09@%d.service", i))
	}
	c.Destroyed(names...)
	for round := range rounds {
		c.Ctl(append([]string{"start"}, names...)...)
		if got := len(c.Active("c09@?*")); got != each {
			t.Errorf("round %d: %d of %d active", round, got, each)
		}
		compareWithMachines(c, "c09@")
		c.Ctl(append([]string{"destroy"}, names...)...)
		if rest := c.Units("c09@?*"); len(rest) != 0 {
			t.Errorf("round %d: left after destroying:\n%s", round, cluster.Summary(rest))
		}
		compareWithMachines(c, "c09@")
	}
}

// TestDestroyedWhileStarting destroys units whose starts wait for their turn:
// none of them starts afterwards, when nobody knows of it any more.
func TestDestroyedWhileStarting(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("c09-early@.service")
	c.Ctl("submit", c.File("c09-early@.service", cluster.Sleeper("")))
	var names []string
	for i := range 100 {
		names = append(names, fmt.Sprintf("c09-early@%d.service", i))
	}
	c.Destroyed(names...)
	for range 3 {
		c.Ctl(append([]string{"start", "--no-block"}, names...)...)
		c.Ctl(append([]string{"destroy"}, names...)...)
		compareWithMachines(c, "c09-early@")
	}
}

// compareWithMachines fails unless list-units shows for units of the prefix
// what the machines' own systemd has loaded.
func compareWithMachines(c *cluster.Cluster, prefix string) {
	c.Helper()
	shown := map[string]bool{}
	for _, u := range c.Units(prefix + "?*") {
		for _, s := range u.States {
			shown[s.Hostname+" "+u.Name+" "+s.Active] = true
		}
	}
	for _, m := range c.Machines() {
		out := c.Must(m.Hostname, "systemctl", "list-units", "--all", "--plain", "--no-legend", prefix+"*")
		for line := range strings.Lines(out) {
			f := strings.Fields(line)
			row := m.Hostname + " " + f[0] + " " + f[2]
			if !shown[row] {
				c.Errorf("systemd has %q, list-units doesn't show it", row)
			}
			delete(shown, row)
		}
		if files := c.Must(m.Hostname, "sh", "-c", "ls /run/systemd/system | grep -c '^"+prefix+".*service$' || true"); files != fmt.Sprint(strings.Count(out, "\n")+min(1, len(out))) {
			c.Errorf("machine %s has %s files of %s* and these units:\n%s", m.Hostname, files, prefix, out)
		}
	}
	for row := range shown {
		c.Errorf("list-units shows %q, systemd has it not", row)
	}
}

// begunFirst is for a service whose first line is looked for in its status. systemctl status shows
// lines from the moment at which systemd noted the start, and systemd notes it after the fork: on a
// busy machine the program has spoken by then.
const begunFirst = "ExecStartPre=/bin/true\n"
