package units

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

const usrUnits = "/usr/lib/systemd/system"

// TestMachinesOwnUnits: a name that machines have for themselves.
func TestMachinesOwnUnits(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "c14.service"
	const instance = "c14i@1.service"
	c.Destroyed(name, instance)
	cluster.HostUnit(c, "m1", cluster.EtcUnits, name, name)
	cluster.HostUnit(c, "m2", usrUnits, name, name)
	cluster.HostUnit(c, "m1", cluster.EtcUnits, "c14i@.service", instance)
	cluster.HostUnit(c, "m3", usrUnits, "c14i@.service", instance)
	own := map[string]cluster.UnitState{"m1 " + name: {}, "m2 " + name: {}, "m1 " + instance: {}, "m3 " + instance: {}}
	picture := func() string {
		var lines []string
		for _, at := range []string{"m1 " + name, "m2 " + name, "m3 " + name, "m1 " + instance, "m3 " + instance} {
			machine, unit, _ := strings.Cut(at, " ")
			if _, ok := own[at]; ok {
				lines = append(lines, at+" "+c.Identity(machine, unit)+" "+c.Show(machine, unit, "FragmentPath",
					"ActiveState")["FragmentPath"])
			}
		}
		return strings.Join(lines, "\n")
	}
	before := picture()
	untouched := func(what string) {
		t.Helper()
		if after := picture(); after != before {
			t.Errorf("%s touched the machines' own units\nbefore:\n%s\nafter:\n%s", what, before, after)
		}
	}

	for unit, machine := range map[string]string{name: "m3", instance: "m2"} {
		// The machine where it can be is the last to be chosen.
		others := []string{"load"}
		for i := range 4 {
			other := fmt.Sprintf("c14-other-%s-%d.service", machine, i)
			c.Destroyed(other)
			others = append(others, c.File(other, cluster.Sleeper("[X-Cluster]\nMachineID="+machine+"\n")))
		}
		c.Ctl(others...)
		r := c.Try("start", c.File(unit, cluster.Sleeper("")))
		path := "/systemd/system/" + map[string]string{name: name, instance: "c14i@.service"}[unit]
		if r.Code != 0 || !strings.Contains(r.Stderr, "note: "+unit+" is not where it was placed first: ") || !strings.Contains(r.Stderr, path) {
			t.Errorf("want it started, and a note with %s, got %v", path, r)
		}
		c.Eventually("it is active on "+machine+" only", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units(unit))
			return seen, seen == unit+" "+machine+" active/running"
		})
		if listed := c.Ctl("list-units", "--output=json", unit); !strings.Contains(listed, path) {
			t.Errorf("a client that comes late learns nothing of %s: %s", path, listed)
		}
		untouched("start " + unit)
		c.Ctl("restart", unit)
		c.Ctl("stop", unit)
		c.Ctl("destroy", unit)
		untouched("restart, stop and destroy " + unit)
	}

	cluster.HostUnit(c, "m3", cluster.EtcUnits, name, name)
	own["m3 "+name] = cluster.UnitState{}
	before = picture()
	file := c.File(name, cluster.Sleeper(""))
	pending(c, name, cluster.Sleeper(""), "has the name for itself in "+cluster.EtcUnits+"/"+name)
	c.Eventually("the reason names each machine with its file", cluster.Soon, func() (string, bool) {
		seen := cluster.Summary(c.Units(name))
		return seen, strings.Contains(seen, usrUnits+"/"+name+" (m2)") && strings.Contains(seen, "(m1, m3)")
	})
	c.Refused(6, []string{"once a machine no longer uses the name itself: clusterctl start " + name}, "start", file)
	untouched("a start that found no machine")
	c.Ctl("stop", name)
	untouched("a stop")
	c.Ctl("unload", name)
	untouched("an unload")

	cluster.NoHostUnit(c, "m2", usrUnits, name, name)
	delete(own, "m2 "+name)
	before = picture()
	begun := time.Now()
	c.Ctl("start", name)
	t.Logf("active %v after the machine gave the name back", time.Since(begun).Round(time.Millisecond))
	c.Eventually("it is active where the name is free again", cluster.Soon, func() (string, bool) {
		seen := cluster.Summary(c.Units(name))
		return seen, seen == name+" m2 active/running"
	})
	if p := c.Show("m2", name, "FragmentPath"); p["FragmentPath"] != "/run/systemd/system/"+name {
		t.Errorf("m2 runs %v", p)
	}
	c.Ctl("restart", name)
	c.Ctl("destroy", name)
	untouched("another machine's unit")
}

// TestAnotherDropInRestartsNothing: before an upgrade, clusterd has left other drop-ins than this one
// would write. They stay until an operator restarts the unit.
func TestAnotherDropInRestartsNothing(t *testing.T) {
	c := cluster.Borrow(t)
	const old = "# Written before the upgrade.\n[Service]\nEnvironment=WRITTEN_BY=old\n"
	names := []string{"c16-plain.service", "c16-nsrun.service", "c16-box.service"}
	on := "[X-Cluster]\nMachineID=m2\n"
	c.Destroyed(names...)
	c.Ctl("start", c.File(names[0], cluster.Sleeper(on)),
		c.File(names[1], "[Service]\nExecStartPre=/usr/bin/nsrun pull -q busybox\nExecStart=/usr/bin/nsrun run --rm --network none --name c16 busybox sleep infinity\n"+on),
		c.File("c16-box.container", "[Container]\nImage=busybox\nNetwork=none\nExec=sleep infinity\n"+on))
	where := c.Active(names...)
	dropIn := func(name string) string { return "/run/systemd/system/" + name + ".d/50-clusterd.conf" }
	read := func(name string) string { return c.Must("m2", "sh", "-c", "cat "+dropIn(name)+" 2>/dev/null || true") }
	current := map[string]string{}
	for _, name := range names {
		current[name] = read(name)
		// As after an upgrade: systemd has loaded the old one.
		c.Must("m2", "sh", "-c", fmt.Sprintf("mkdir -p %s.d && { printf '%s'; sed -e 1,2d %s 2>/dev/null; } >/tmp/c16; mv /tmp/c16 %s",
			strings.TrimSuffix(dropIn(name), ".d/50-clusterd.conf"), strings.ReplaceAll(old, "\n",
				`\n`), dropIn(name), dropIn(name)))
	}
	if current[names[0]] != "" || current[names[1]] == "" || current[names[2]] == "" {
		t.Fatalf("drop-ins are not as this test has it: %q", current)
	}
	c.Must("m2", "systemctl", "daemon-reload")
	picture := cluster.Summary(c.Units(names...))
	c.KeepsUnits("an upgrade", where, func() {
		for _, how := range [][]string{{"restart"}, {"kill", "-s", "KILL"}} {
			c.Must("m2", append(append([]string{"systemctl"}, how...), "clusterd")...)
			c.AwaitAlive()
		}
		c.Eventually("list-units is as it was", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units(names...))
			return seen, seen == picture
		})
		c.Ctl(append([]string{"start"}, names...)...) // they run already
		// Nothing is to happen, now that all is taken in.
		before := c.Identities(where)
		c.Steadily("they stay", 2*time.Second, c.PlacesAUnit, func() (string, bool) {
			seen := c.Identities(where)
			return seen, seen == before
		})
	})
	for _, name := range names {
		if got := read(name); !strings.HasPrefix(got, strings.TrimSpace(old)) {
			t.Errorf("%s: its drop-in was changed without need to: %s", name, got)
		}
		before := c.Identity("m2", name)
		c.Ctl("restart", name)
		if got := read(name); got != current[name] {
			t.Errorf("%s: after a restart its drop-in is %q, want %q", name, got, current[name])
		}
		if p := c.Show("m2", name, "Environment", "NeedDaemonReload", "ActiveState"); strings.Contains(p["Environment"],
			"old") || p["NeedDaemonReload"] != "no" || p["ActiveState"] != "active" {
			t.Errorf("%s: after a restart systemd has %v", name, p)
		}
		if after := c.Identity("m2", name); after == before {
			t.Errorf("%s was not restarted: %s", name, after)
		}
	}
	cluster.HandedOver(c, "m2", names[1])
	cluster.HandedOver(c, "m2", names[2])
}
