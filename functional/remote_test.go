package functional

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestNoLoginIsNeeded does by clusterctl alone what would otherwise need a login on the machine
// of a unit.
func TestNoLoginIsNeeded(t *testing.T) {
	c := clusterPool.cluster(t)
	c.ctl("start", c.file("hands-plain.service", "[Service]\nUser=daemon\nEnvironment=COLOUR=blue\nWorkingDirectory=/usr/share\nPrivateTmp=yes\nExecStart=/bin/sleep infinity\n"),
		c.file("hands-box.container", "[Container]\nImage=busybox\nExec=sleep infinity\nEnvironment=COLOUR=red\n"))
	defer c.destroyed("hands-plain.service", "hands-box.service")
	t.Run("ExecIsInTheUnit", func(t *testing.T) { newCluster(t, c.lab).execIsInTheUnit() })
	t.Run("ExecOnATerminal", func(t *testing.T) { newCluster(t, c.lab).execOnATerminal() })
	t.Run("ExecEndsWithClusterctl", func(t *testing.T) { newCluster(t, c.lab).execEndsWithClusterctl() })
	t.Run("CopiesKeepModes", func(t *testing.T) { newCluster(t, c.lab).copiesKeepModes() })
	t.Run("CopiesReplaceOnlyPlainFiles", func(t *testing.T) { newCluster(t, c.lab).copiesReplaceOnlyPlainFiles() })
	t.Run("ArgumentsArriveAsTyped", func(t *testing.T) { newCluster(t, c.lab).argumentsArriveAsTyped() })
	t.Run("PatternsAreAskedAbout", func(t *testing.T) { newCluster(t, c.lab).patternsAreAskedAbout() })
	t.Run("Rebalance", func(t *testing.T) { newCluster(t, c.lab).rebalances() })
	t.Run("TopCounts", func(t *testing.T) { newCluster(t, c.lab).topCounts() })
	t.Run("SystemctlByHeart", func(t *testing.T) { newCluster(t, c.lab).systemctlByHeart() })
	t.Run("SystemctlsVerbs", func(t *testing.T) { newCluster(t, c.lab).systemctlsVerbs() })
}

// execIsInTheUnit: as its user, with its environment, files and cgroup; the exit code is the command's.
func (c *cluster) execIsInTheUnit() {
	for _, row := range []struct{ unit, script, want string }{
		{"hands-plain", "id -un; echo $COLOUR; pwd", "daemon\nblue\n/usr/share\n"},
		{"hands-box", "id -un; echo $COLOUR; pwd", "root\nred\n/\n"},
		{"hands-plain", "grep -c /hands-plain.service /proc/self/cgroup >/dev/null && touch /tmp/here && echo yes", "yes\n"},
		{"hands-box", "echo '$HOME' $$ >/tmp/x; test -s /tmp/x && echo yes", "yes\n"},
	} {
		if got := c.ctl("exec", row.unit, "sh", "-c", row.script); got != row.want {
			c.Errorf("in %s, %s: %q, want %q", row.unit, row.script, got, row.want)
		}
	}
	on := c.active("hands-plain*")["hands-plain.service"].Hostname
	if out, code := c.on(on, "test", "-e", "/tmp/here"); code == 0 {
		c.Errorf("the machine's own /tmp has what was written in the unit's: %s", out)
	}
	for _, unit := range []string{"hands-plain", "hands-box"} {
		for script, want := range map[string]int{"exit 7": 7, "kill -9 $$": 137, "nosuchprogram": 127} {
			if r := c.try("exec", unit, "sh", "-c", script); r.code != want {
				c.Errorf("%s in %s: %v, want exit %d", script, unit, r, want)
			}
		}
		if r := c.try("exec", unit, "nosuchprogram"); r.code != 127 {
			c.Errorf("no such program in %s: %v", unit, r)
		}
	}
	if got := c.ctl("shell", on, "hostname"); got != on+"\n" {
		c.Errorf("shell %s is on %s", on, got)
	}
}

// execOnATerminal: it has the size of ours, and a shell there is interactive.
func (c *cluster) execOnATerminal() {
	for _, what := range []string{"exec -it hands-plain sh", "exec -it hands-box sh", "shell m1"} {
		if code, out := c.typing("stty size\nexit 5\n", what); code != 5 || !strings.Contains(out, "33 77") {
			c.Errorf("%s: exit %d, %s", what, code, out)
		}
	}
}

// typing runs clusterctl on a terminal of 33 lines of 77 characters.
func (c *cluster) typing(keys, args string) (code int, screen string) {
	program, err := filepath.Abs(filepath.Join(bin, "clusterctl"))
	if err != nil {
		c.Fatal(err)
	}
	cmd := exec.CommandContext(c.Context(), "script", "-qec", "stty rows 33 columns 77; "+program+" "+args, "/dev/null")
	cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.lab.Name(), "SHELL=/bin/sh")
	cmd.Stdin = strings.NewReader(keys)
	out, _ := cmd.CombinedOutput() // the exit code says it
	return cmd.ProcessState.ExitCode(), string(out)
}

// patternsAreAskedAbout on a terminal: a no leaves all as it is. Scripts aren't asked.
func (c *cluster) patternsAreAskedAbout() {
	c.ctl("submit", c.file("hands-many@.service", sleeper("")))
	c.ctl("start", "hands-many@1", "hands-many@2")
	code, screen := c.typing("n\n", "stop 'hands-many@*'")
	if code != 1 || !strings.Contains(screen, "stop 2 units: hands-many@1.service, hands-many@2.service? [y/N]") {
		c.Errorf("exit %d, %s", code, screen)
	}
	if on := c.active("hands-many@*"); len(on) != 2 {
		c.Errorf("after a no, %d of 2 are active", len(on))
	}
	if code, screen := c.typing("", "destroy hands-many@1"); code != 0 {
		c.Errorf("one that was named is asked about: exit %d, %s", code, screen)
	}
	c.ctl("destroy", "hands-many@*")
}

// rebalances: what came to one machine goes to the others, after a plan.
func (c *cluster) rebalances() {
	c.ctl("submit", c.file("hands-even@.service", sleeper("[X-Cluster]\nMinAvailable=5\n")))
	c.ctl("machine", "cordon", "m2", "m3")
	c.ctl("start", "hands-even@1", "hands-even@2", "hands-even@3", "hands-even@4", "hands-even@5", "hands-even@6")
	c.ctl("machine", "uncordon", "m2", "m3")
	plan := c.ctl("rebalance", "--dry-run")
	if on := c.active("hands-even@*"); !strings.Contains(plan, "would move from m1 to ") || on["hands-even@1.service"].Hostname != "m1" {
		c.Errorf("a dry run says %s, and leaves %v", plan, on)
	}
	c.refused(2, []string{"there is no terminal to ask", "--yes"}, "rebalance")
	c.ctl("rebalance", "--yes")
	on := map[string]int{}
	for _, s := range c.active("hands-even@*") {
		on[s.Hostname]++
	}
	if on["m1"] > 4 || len(on) < 2 {
		c.Errorf("after it, machines have %v", on)
	}
	if again := c.ctl("rebalance", "--yes"); !strings.Contains(again, "No unit would move") {
		c.Errorf("a second time: %s", again)
	}
	c.ctl("destroy", "hands-even@*")
}

// topCounts: a busy unit is listed before others, with what it uses.
func (c *cluster) topCounts() {
	c.needsController("pids")
	c.ctl("start", c.file("hands-busy.service", "[Service]\nExecStart=/bin/sh -c 'while :; do :; done'\n"))
	defer c.ctl("destroy", "hands-busy")
	c.eventually("the busy unit stands first", soon, func() (string, bool) {
		out := c.ctl("top", "--once", "--no-legend", "--fields", "unit,cpu,tasks", "hands-*")
		f := strings.Fields(out)
		return out, len(f) > 2 && f[0] == "hands-busy.service" && f[1] != "0.0%" && f[2] == "1"
	})
}

// execEndsWithClusterctl: what reads and prints nothing is ended, too.
func (c *cluster) execEndsWithClusterctl() {
	for unit, seconds := range map[string]string{"hands-plain": "76541", "hands-box": "76542"} {
		on := c.active(unit + "*")[unit+".service"].Hostname
		cmd := exec.CommandContext(c.Context(), filepath.Join(bin, "clusterctl"), "exec", unit, "sleep", seconds)
		cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.lab.Name())
		if err := cmd.Start(); err != nil {
			c.Fatal(err)
		}
		there := func(want int) func() (string, bool) {
			return func() (string, bool) {
				out, code := c.on(on, "pgrep", "-x", "-f", "sleep "+seconds)
				return out, code == want
			}
		}
		c.eventually("the program runs in "+unit, soon, there(0))
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		c.eventually("the program in "+unit+" is gone", soon, there(1))
	}
}

func (c *cluster) copiesKeepModes() {
	dir := c.TempDir()
	script := "set -e; cd " + dir + `; mkdir -p site/empty site/sub; head -c 300000 /dev/urandom >site/sub/data; echo '#!/bin/sh' >site/run
		chmod 750 site/run; chmod 700 site/sub; ln -s run site/link; ln site/run site/hard`
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		c.Fatalf("%v\n%s", err, out)
	}
	list := func(of string) string {
		out, err := exec.Command("sh", "-c", "cd "+filepath.Join(dir, of)+" && find . -printf '%P %M %l\\n' | sort && cat sub/data | sha256sum").CombinedOutput()
		if err != nil {
			c.Errorf("%v\n%s", err, out)
		}
		return string(out)
	}
	want := list("site")
	for _, unit := range []string{"hands-plain", "hands-box"} {
		c.in(dir, "cp", "site", unit+":/tmp/new")   // which becomes that
		c.in(dir, "cp", "./site", unit+":/tmp/new") // and now goes into it
		c.in(dir, "cp", unit+":/tmp/new", unit)
		c.in(dir, "cp", unit+":/tmp/new/site/.", unit+"/again")
		if got := list(unit + "/site"); got != want {
			c.Errorf("%s gave back\n%s\nwant\n%s", unit, got, want)
		}
		if got := list(unit + "/again"); got != want {
			c.Errorf("%s gave back\n%s\nwant\n%s", unit, got, want)
		}
		c.in(dir, "cp", unit+":/tmp/new/run", "one")
		c.refused(1, []string{"nothere"}, "cp", unit+":/tmp/nothere", dir)
	}
	c.refused(2, []string{"one path must be in a unit"}, "cp", "a", "b")
}

func (c *cluster) systemctlsVerbs() {
	pid := strings.TrimSpace(c.ctl("show", "-p", "MainPID", "--value", "hands-plain"))
	on := c.active("hands-plain*")["hands-plain.service"].Hostname
	if want := c.show(on, "hands-plain.service", "MainPID")["MainPID"]; pid != want {
		c.Errorf("show says process %s, systemd %s", pid, want)
	}
	c.refused(1, []string{"reload hands-plain.service on " + on}, "reload", "hands-plain")
	c.ctl("kill", "-s", "KILL", "hands-plain")
	c.eventually("it has failed", soon, func() (string, bool) {
		r := c.try("is-failed", "hands-plain")
		return r.stdout, r.code == 0
	})
	c.ctl("reset-failed", "hands-plain")
	c.eventually("that is forgotten", soon, func() (string, bool) {
		r := c.try("is-active", "hands-plain")
		return r.stdout, r.code == 3 && r.stdout == "inactive\n"
	})
	c.ctl("reload-or-restart", "hands-plain")
	c.ctl("is-active", "--quiet", "hands-plain")
}

// systemctlByHeart types 43 lines that people type after systemctl. It works, or the answer says
// what to type here.
func (c *cluster) systemctlByHeart() {
	const unit = "hands-plain"
	_, freezes := c.on("m1", "test", "-e", "/sys/fs/cgroup/cgroup.controllers") // only with cgroup v2
	for _, row := range []struct {
		line string
		code int
		says string
	}{
		{"--version", 0, "clusterctl "}, {"cat X", 0, "[Service]"}, {"status X", 0, "Active: active"}, {"status", 0, "Machines:"}, {"status -n 50 -l X", 0, "Active: active"},
		{"list-units", 0, unit}, {"list-units --failed", 0, ""}, {"list-units --state=failed", 0, ""}, {"list-units --type=timer", 0, ""}, {"list-units -t service", 0, unit},
		{"list-units -a", 0, unit}, {"list-units --plain", 0, unit}, {"list-units --no-pager", 0, unit}, {"list-unit-files", 0, unit}, {"list-timers", 0, ""},
		{"is-active X", 0, "active"}, {"is-failed X", 1, "active"}, {"is-enabled X", 0, "enabled"}, {"is-system-running", 0, "running"},
		{"show X", 0, "Restart=no"}, {"show -p MainPID X", 0, "MainPID="}, {"list-dependencies X", 0, unit}, {"reload X", 1, "reload " + unit},
		{"kill -s HUP X", 0, "signal"}, {"restart X --no-block", 0, ""}, {"stop X", 0, "stopped"}, {"start X", 0, "launched"}, {"reload-or-restart X", 0, "launched"}, {"try-restart X", 0, "launched"},
		{"freeze X", freezes, ""}, {"thaw X", freezes, ""}, {"reset-failed X", 0, ""}, {"edit X", 0, ""},
		{"list-sockets", 2, "clusterctl list-units"}, {"list-jobs", 2, "clusterctl list-units"}, {"revert X", 2, "rollback"}, {"clean X", 2, "clusterctl volume"},
		{"set-property X MemoryMax=1G", 2, "clusterctl edit " + unit + "\n"}, {"mask X", 2, "clusterctl unload " + unit}, {"unmask X", 2, "clusterctl start " + unit},
		{"enable --now X", 2, "clusterctl start " + unit}, {"disable --now X", 2, "clusterctl unload " + unit}, {"daemon-reload", 2, "not needed"},
	} {
		code, says := c.shell("", "EDITOR=true clusterctl "+strings.ReplaceAll(row.line, "X", unit))
		if code != row.code || !strings.Contains(says, row.says) {
			c.Errorf("%s: want exit code %d and %q, got %d:\n%s", row.line, row.code, row.says, code, says)
		}
	}
}
