package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// often begins a unit that is started again and again.
const often = "[Unit]\nStartLimitIntervalSec=0\n"

// follows fails unless all units are on the machine and as active as said.
func follows(c *cluster.Cluster, what, machine, active string, units ...string) {
	c.Helper()
	c.Eventually(what, cluster.Soon, func() (string, bool) {
		seen := cluster.Summary(c.Units(units...))
		return seen, strings.Count(seen, " "+machine+" "+active) == len(units)
	})
}

// TestSidekickFollowsItsUnit: what is wanted or required by another unit of
// the cluster is placed with it, starts with it and stops with it.
func TestSidekickFollowsItsUnit(t *testing.T) {
	c := cluster.Borrow(t)
	const main = "a14.service"
	const side = "a14-side.service"
	const need = "a14-need.service"
	const third = "a14-third.service"
	c.Destroyed(side, need, third)
	c.Destroyed(main)
	files := c.DirWith(map[string]string{
		main: often + cluster.Sleeper(""),
		side: often + "BindsTo=" + main + "\nAfter=" + main + "\n" +
			cluster.Sleeper("[Install]\nWantedBy="+main+"\n[X-Cluster]\nMachineOf="+main+"\n"),
		need: often + "PartOf=" + main + "\nBefore=" + main + "\n" +
			cluster.Sleeper("[Install]\nRequiredBy="+main+"\n[X-Cluster]\nMachineOf="+main+"\n"),
		// Keeps the main unit in systemd's memory.
		third: "[Unit]\nAfter=" + main + "\n" + cluster.Sleeper("[X-Cluster]\nMachineOf="+main+"\n"),
	})
	c.In(files, "submit", main, side, need, third)
	c.In(files, "load", main, side, need)
	machine := c.Units(main)[0].States[0].Hostname
	rounds := func(what string) {
		t.Helper()
		for round := range 3 {
			what := fmt.Sprintf("%s, round %d", what, round)
			c.Ctl("start", main)
			follows(c, what+": all run", machine, "active/running", main, side, need)
			before := c.Identity(machine, side)
			c.Ctl("restart", main)
			follows(c, what+": all run after a restart", machine, "active/running", main, side, need)
			if after := c.Identity(machine, side); after == before {
				t.Errorf("%s: the sidekick was not restarted with its unit: %s", what, after)
			}
			c.Ctl("stop", main)
			follows(c, what+": all are stopped", machine, "inactive/dead", main, side, need)
		}
	}
	rounds("loaded before its unit runs")
	c.Ctl("start", main, third)
	c.Ctl("unload", side, need)
	c.Ctl("start", main) // what it requires took it along
	c.Ctl("load", side, need)
	c.Ctl("restart", main)
	rounds("loaded while its unit runs, and kept in memory")
	c.Ctl("start", main)
	c.Ctl("start", side)
	c.Ctl("stop", side)
	if got := c.MachineOf(main); got[main] != machine {
		t.Errorf("stopping the sidekick touched its unit: %v", got)
	}
	c.Ctl("destroy", side, need)
	c.Ctl("start", main) // it required one of them
	c.Ctl("restart", main)
	c.Active(main)
	if out := c.Must(machine, "sh", "-c", "ls -d /run/systemd/system/a14*.wants /run/systemd/system/a14*.requires 2>/dev/null || true"); out != "" {
		t.Errorf("left behind: %s", out)
	}
}

// TestInstancesFollow: sidekicks of a template's instances, by specifiers.
func TestInstancesFollow(t *testing.T) {
	c := cluster.Borrow(t)
	files := c.DirWith(map[string]string{
		"a14i@.service": cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=%i\n"),
		"a14i-side@.service": "[Unit]\nBindsTo=a14i@%i.service\nAfter=a14i@%i.service\n" +
			cluster.Sleeper("[Install]\nWantedBy=a14i@%i.service\n[X-Cluster]\nMachineOf=a14i@%i.service\n"),
	})
	c.Destroyed("a14i-side@m1.service", "a14i-side@m2.service", "a14i@m1.service", "a14i@m2.service")
	c.In(files, "load", "a14i@m1", "a14i@m2", "a14i-side@m1", "a14i-side@m2")
	for range 2 {
		c.Ctl("start", "a14i@m1", "a14i@m2")
		follows(c, "both run on the first", "m1", "active/running", "a14i@m1.service", "a14i-side@m1.service")
		follows(c, "both run on the second", "m2", "active/running", "a14i@m2.service", "a14i-side@m2.service")
		c.Ctl("stop", "a14i@m1")
		follows(c, "both stop on the first", "m1", "inactive/dead", "a14i@m1.service", "a14i-side@m1.service")
		follows(c, "both run on the second still", "m2", "active/running", "a14i@m2.service", "a14i-side@m2.service")
	}
}

// TestMachinesOwnTargetsPullNothingIn: what the machine has for itself
// starts no unit of the cluster, which does so itself: there is nothing to note.
func TestMachinesOwnTargetsPullNothingIn(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "a14-inert.service"
	c.Destroyed(name)
	r := c.Try("submit", c.File(name, cluster.Sleeper("[Install]\nWantedBy=multi-user.target\n"+
		"RequiredBy=default.target\n")))
	if r.Code != 0 || strings.Contains(r.Stderr, name) {
		t.Errorf("want it taken without a word, got %v", r)
	}
	c.Ctl("load", name)
	machine := c.Units(name)[0].States[0].Hostname
	c.Must(machine, "systemctl", "daemon-reload")
	c.Must(machine, "systemctl", "start", "multi-user.target")
	if p := c.Show(machine, "multi-user.target", "Wants", "Requires"); strings.Contains(p["Wants"]+p["Requires"], name) {
		t.Errorf("the machine's own target pulls it in: %v", p)
	}
	if seen := cluster.Summary(c.Units(name)); seen != name+" "+machine+" inactive/dead" {
		t.Errorf("it is not left as it is: %s", seen)
	}
	if out := c.Must(machine, "sh", "-c", "find /run/systemd/system /etc/systemd/system -name '"+name+"' -type l"); out != "" {
		t.Errorf("it is linked: %s", out)
	}
}
