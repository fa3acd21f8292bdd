package units

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// logged is a service that appends to a file of its machine what it does. It
// takes its time to stop.
func logged(log, version, more string) string {
	say := func(what string) string { return fmt.Sprintf("'echo %s %s >>%s'", version, what, log) }
	return "[X-Cluster]\nUpdateSettle=1\n[Service]\nExecStartPre=/bin/sh -c " + say("is prepared") +
		"\nExecStart=/bin/sleep infinity" +
		"\nExecStop=/bin/sh -c 'sleep 0.3; echo " + version + " is told to stop >>" + log + "'" +
		"\nExecStopPost=/bin/sh -c 'sleep 0.7; echo " + version + " is cleaned up >>" + log + "'\n" + more
}

// replaced fails unless a machine's log shows one version's end, and then the
// next one's start.
func replaced(c *cluster.Cluster, machine, log, old, new string) {
	c.Helper()
	want := strings.Join([]string{old + " is prepared", old + " is told to stop", old + " is cleaned up", new + " is prepared"}, "\n")
	if got := c.Must(machine, "cat", log); got != want {
		c.Errorf("want\n%s\ngot\n%s", want, got)
	}
	c.Must(machine, "sh", "-c", "echo "+new+" is prepared >"+log)
}

// listedRows are how many lines the lists have for units that match.
func listedRows(c *cluster.Cluster, pattern string) string {
	c.Helper()
	files := c.Ctl("list-unit-files", "--no-legend", "--fields", "unit", pattern)
	units := c.Ctl("list-units", "--no-legend", "--fields", "unit", pattern)
	return fmt.Sprintf("%d unit files, %d units", strings.Count(files, "\n"), strings.Count(units, "\n"))
}

// TestReplaceUpdatesInPlace gives a unit new text, by each verb that can.
func TestReplaceUpdatesInPlace(t *testing.T) {
	c := cluster.Borrow(t)
	const name, log = "a06.service", "/var/tmp/a06"
	c.Destroyed(name)
	c.Ctl("start", c.File(name, logged(log, "v1", "")))
	machine := c.Active(name)[name].Hostname
	rows := listedRows(c, "a06*")
	last := c.Identity(machine, name)
	for i, verb := range []string{"start", "submit", "load"} {
		old, version := fmt.Sprintf("v%d", i+1), fmt.Sprintf("v%d", i+2)
		text := "# " + verb + "\n\n" + logged(log, version, "[X-Other]\nkey = value \\\n  more\t\n")
		c.Refused(1, []string{"--replace", "+# " + verb}, verb, c.File(name, text))
		if now := c.Identity(machine, name); now != last {
			t.Errorf("%s without --replace touched it: %s, now %s", verb, last, now)
		}
		c.Ctl(verb, "--replace", c.File(name, text))
		c.Eventually(verb+" --replace: it runs again where it was", cluster.Soon, func() (string, bool) {
			units := c.Units(name)
			now := c.Identity(machine, name)
			return cluster.Summary(units) + " " + now, cluster.Summary(units) == name+" "+machine+" active/running" && now != last && !strings.HasPrefix(now, "0 ")
		})
		last = c.Identity(machine, name)
		if got := c.Ctl("cat", name); got != text {
			t.Errorf("%s --replace: cat shows %q, want %q", verb, got, text)
		}
		if got := listedRows(c, "a06*"); got != rows {
			t.Errorf("%s --replace: there were %s, now %s", verb, rows, got)
		}
		replaced(c, machine, log, old, version)
	}
}

// TestWishesRestartNothing gives a unit that runs another [X-Cluster] section.
func TestWishesRestartNothing(t *testing.T) {
	c := cluster.Borrow(t)
	const name, text = "a06-wish.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nUpdateSettle=1\n"
	c.Destroyed(name)
	c.Ctl("start", c.File(name, text))
	machine := c.Active(name)[name].Hostname
	was := c.Identity(machine, name)
	for _, verb := range []string{"start", "submit"} {
		wished := text + "Prefer=hostname=" + verb + "\n"
		c.Ctl(verb, "--replace", c.File(name, wished))
		if has := c.Ctl("cat", name); has != wished {
			t.Errorf("after %s --replace, cat shows %q", verb, has)
		}
		c.Ctl("start", name) // and wait until its machine has done all that it was told
		if now := c.Identity(machine, name); now != was {
			t.Errorf("%s --replace of its wishes restarted it: %s, now %s", verb, was, now)
		}
	}
	c.Ctl("restart", name)
	if has := c.Must(machine, "cat", "/run/systemd/system/"+name); !strings.Contains(has, "hostname=submit") {
		t.Errorf("after a restart its machine has %q", has)
	}
	c.Destroyed(name)
}

// TestReplaceOthers: what isn't running isn't started by
// its new text, constraints that changed move a unit, and a container's text
// is replaced as any other.
func TestReplaceOthers(t *testing.T) {
	c := cluster.Borrow(t)
	t.Run("loaded stays loaded", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name = "a06-loaded.service"
		c.Destroyed(name)
		c.Ctl("load", c.File(name, cluster.Brief("")))
		machine := c.Units(name)[0].States[0].Hostname
		text := cluster.Brief("Environment=V=2\n")
		c.Ctl("submit", "--replace", c.File(name, text))
		c.Eventually("the machine has the new text, not running", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units(name)) + "\n" + c.Must(machine, "cat", "/run/systemd/system/"+name)
			return seen, seen == name+" "+machine+" inactive/dead\n"+strings.TrimSpace(text)
		})
		c.Ctl("start", name)
		if p := c.Show(machine, name, "Environment"); p["Environment"] != "V=2" {
			t.Errorf("started with %v", p)
		}
	})
	t.Run("a template's instances keep their text until they are given it", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		c.Destroyed("a06@1.service", "a06@2.service", "a06@.service")
		dir := filepath.Dir(c.File("a06@.service", cluster.Brief("")))
		c.In(dir, "submit", "a06@.service")
		c.In(dir, "start", "a06@1", "a06@2")
		where := c.Active("a06@?")
		text := cluster.Brief("Environment=V=2\n")
		c.KeepsUnits("replacing a template", where, func() {
			dir = filepath.Dir(c.File("a06@.service", text))
			if r := c.TryIn(dir, "submit", "--replace", "a06@.service"); r.Code != 0 || !strings.Contains(r.Stderr, "a06@1.service, a06@2.service keep their old text") {
				t.Errorf("want a note about the instances, got %v", r)
			}
		})
		c.In(dir, "start", "--replace", "a06@1")
		for name, want := range map[string]string{"a06@1.service": "V=2", "a06@2.service": ""} {
			now := c.Active(name)[name].Hostname
			if p := c.Show(now, name, "Environment"); now != where[name].Hostname || p["Environment"] != want {
				t.Errorf("%s runs on %s with %v, want %q where it was", name, now, p, want)
			}
		}
	})
	t.Run("a unit whose constraints changed moves", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name = "a06-moves.service"
		c.Destroyed(name)
		c.Ctl("start", c.File(name, cluster.Brief("")))
		from := c.Active(name)[name].Hostname
		to := map[string]string{"m1": "m2", "m2": "m3", "m3": "m1"}[from]
		c.Ctl("start", "--replace", c.File(name, cluster.Brief("[X-Cluster]\nMachineMetadata=hostname="+to+"\n")))
		c.Eventually("it is active on the other machine only", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units(name))
			return seen, seen == name+" "+to+" active/running"
		})
		if p := c.Show(from, name, "LoadState"); p["LoadState"] != "not-found" {
			t.Errorf("%s still has it: %v", from, p)
		}
	})
	t.Run("container", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name, log = "a06-box.service", "/var/tmp/a06-box"
		text := func(version string) string {
			return "[Container]\nImage=busybox\nNetwork=none\nExec=sh -c 'echo this is " + version + "; exec sleep infinity'\n" +
				strings.Replace(logged(log, version, ""), "ExecStart=/bin/sleep infinity\n", "", 1)
		}
		c.Destroyed(name)
		c.Ctl("start", c.File("a06-box.container", text("v1")))
		machine := c.Active(name)[name].Hostname
		rows := listedRows(c, "a06-box*")
		for _, versions := range [][2]string{{"v1", "v2"}, {"v2", "v3"}} {
			c.Ctl("start", "--replace", c.File("a06-box.container", text(versions[1])))
			if got := c.Active(name)[name].Hostname; got != machine {
				t.Errorf("it was on %s, is on %s", machine, got)
			}
			if c.Ctl("cat", name) != text(versions[1]) || listedRows(c, "a06-box*") != rows {
				t.Errorf("cat shows %q; there were %s, now %s", c.Ctl("cat", name), rows, listedRows(c, "a06-box*"))
			}
			replaced(c, machine, log, versions[0], versions[1])
			c.Eventually("the new text runs", cluster.Soon, func() (string, bool) {
				seen := c.Ctl("journal", name)
				return seen, strings.Contains(seen, "this is "+versions[1])
			})
		}
		cluster.HandedOver(c, machine, name)
	})
}

// TestNewTextAfterAFailure: a unit that failed, or may not be started any
// more, runs the text that it is given.
func TestNewTextAfterAFailure(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "c15-fails.service"
	c.Destroyed(name)
	bad := map[string]string{
		"exit code":      "[Service]\nType=exec\nExecStart=/bin/false\n",
		"start limit":    "[Unit]\nStartLimitIntervalSec=1h\nStartLimitBurst=2\n[Service]\nRestart=always\nRestartSec=50ms\nExecStart=/bin/false\n",
		"before it runs": "[Service]\nExecStartPre=/bin/false\nExecStart=/bin/sleep infinity\n",
		"no program":     "[Service]\nType=exec\nExecStart=/no/such/program\n",
	}
	c.Ctl("start", c.File(name, cluster.Brief("")))
	machine := c.Active(name)[name].Hostname
	for what, text := range bad {
		c.Ctl("stop", name)                             // else it would go back to the version before
		c.Try("start", "--replace", c.File(name, text)) // whether it failed is seen below
		c.Eventually(what+": it failed", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units(name))
			return seen, strings.Contains(seen, " failed/failed")
		})
		c.Ctl("start", "--replace", c.File(name, cluster.Brief("Environment=\"AFTER="+what+"\"\n")))
		if where := c.Active(name)[name].Hostname; where != machine {
			t.Errorf("%s: it was on %s, is on %s", what, machine, where)
		}
		if p := c.Show(machine, name, "Environment", "NeedDaemonReload"); !strings.Contains(p["Environment"], what) || p["NeedDaemonReload"] != "no" {
			t.Errorf("%s: it runs with %v", what, p)
		}
	}
}

// TestNewTextThoughOthersNameIt gives a unit new text again and again
// while others that name it keep it in systemd's memory; what stops with it
// runs afterwards as before.
func TestNewTextThoughOthersNameIt(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "c15-named.service"
	others := map[string]string{
		"c15-after.service": "After=" + name, "c15-wants.service": "Wants=" + name,
		"c15-binds.service": "BindsTo=" + name + "\nAfter=" + name, "c15-part.service": "PartOf=" + name + "\nAfter=" + name,
	}
	args, names := []string{"start", c.File(name, cluster.Brief("Environment=V=0\n"))}, []string{name}
	for other, how := range others {
		args = append(args, c.File(other, often+how+"\n"+cluster.Brief("[X-Cluster]\nMachineOf="+name+"\n")))
		names = append(names, other)
	}
	c.Destroyed(names...)
	c.Ctl(args...)
	machine := c.Active(name)[name].Hostname
	for round := range 4 {
		want := fmt.Sprintf("V=%d", round+1)
		before := map[string]string{}
		for _, n := range names {
			before[n] = c.Identity(machine, n)
		}
		c.Ctl("start", "--replace", c.File(name, cluster.Brief("Environment="+want+"\n")))
		if p := c.Show(machine, name, "Environment", "NeedDaemonReload", "ActiveState"); p["Environment"] != want || p["NeedDaemonReload"] != "no" || p["ActiveState"] != "active" {
			t.Errorf("round %d: it runs with %v, want %s", round, p, want)
		}
		c.Eventually("what was stopped with it runs again", cluster.Soon, func() (string, bool) {
			units := c.Units("c15-*")
			return cluster.Summary(units), strings.Count(cluster.Summary(units), machine+" active/running") == len(names)
		})
		for _, n := range names[1:] {
			again := n == "c15-binds.service" || n == "c15-part.service"
			if now := c.Identity(machine, n); (now != before[n]) != again {
				t.Errorf("round %d: %s was %s, is %s; to be started again: %t", round, n, before[n], now, again)
			}
		}
	}
	c.Ctl("stop", name)
	for i := range 3 { // loaded only, one right after the other
		c.Ctl("submit", "--replace", c.File(name, cluster.Brief(fmt.Sprintf("Environment=LAST=%d\n", i))))
	}
	c.Ctl("start", name)
	if p := c.Show(machine, name, "Environment"); p["Environment"] != "LAST=2" {
		t.Errorf("after three texts without a start it runs with %v", p)
	}
}
