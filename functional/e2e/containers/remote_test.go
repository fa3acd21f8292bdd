package containers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
)

// TestNoLoginIsNeeded does by clusterctl alone what would otherwise need a login on the machine
// of a unit.
func TestNoLoginIsNeeded(t *testing.T) {
	c := cluster.Borrow(t)
	c.Ctl("start", c.File("hands-plain.service", "[Service]\nUser=daemon\nEnvironment=COLOUR=blue\nWorkingDirectory=/usr/share\nPrivateTmp=yes\nExecStart=/bin/sleep infinity\n"),
		c.File("hands-box.container", "[Container]\nImage=busybox\nExec=sleep infinity\nEnvironment=COLOUR=red\n"))
	defer c.Destroyed("hands-plain.service", "hands-box.service")
	t.Run("ExecIsInTheUnit", func(t *testing.T) { execIsInTheUnit(cluster.New(t, c.Lab)) })
	t.Run("ExecOnATerminal", func(t *testing.T) { execOnATerminal(cluster.New(t, c.Lab)) })
	t.Run("ExecEndsWithClusterctl", func(t *testing.T) { execEndsWithClusterctl(cluster.New(t, c.Lab)) })
	t.Run("CopiesKeepModes", func(t *testing.T) { copiesKeepModes(cluster.New(t, c.Lab)) })
	t.Run("CopiesReplaceOnlyPlainFiles", func(t *testing.T) { copiesReplaceOnlyPlainFiles(cluster.New(t, c.Lab)) })
	t.Run("ArgumentsArriveAsTyped", func(t *testing.T) { argumentsArriveAsTyped(cluster.New(t, c.Lab)) })
	t.Run("PatternsAreAskedAbout", func(t *testing.T) { patternsAreAskedAbout(cluster.New(t, c.Lab)) })
	t.Run("Rebalance", func(t *testing.T) { rebalances(cluster.New(t, c.Lab)) })
	t.Run("TopCounts", func(t *testing.T) { topCounts(cluster.New(t, c.Lab)) })
	t.Run("SystemctlByHeart", func(t *testing.T) { systemctlByHeart(cluster.New(t, c.Lab)) })
	t.Run("SystemctlsVerbs", func(t *testing.T) { systemctlsVerbs(cluster.New(t, c.Lab)) })
}

// execIsInTheUnit: as its user, with its environment, files and cgroup; the exit code is the command's.
func execIsInTheUnit(c *cluster.Cluster) {
	for _, row := range []struct{ unit, script, want string }{
		{"hands-plain", "id -un; echo $COLOUR; pwd", "daemon\nblue\n/usr/share\n"},
		{"hands-box", "id -un; echo $COLOUR; pwd", "root\nred\n/\n"},
		{"hands-plain", "grep -c /hands-plain.service /proc/self/cgroup >/dev/null && touch /tmp/here && echo yes", "yes\n"},
		{"hands-box", "echo '$HOME' $$ >/tmp/x; test -s /tmp/x && echo yes", "yes\n"},
	} {
		if got := c.Ctl("exec", row.unit, "sh", "-c", row.script); got != row.want {
			c.Errorf("in %s, %s: %q, want %q", row.unit, row.script, got, row.want)
		}
	}
	on := c.Active("hands-plain*")["hands-plain.service"].Hostname
	if out, code := c.On(on, "test", "-e", "/tmp/here"); code == 0 {
		c.Errorf("the machine's own /tmp has what was written in the unit's: %s", out)
	}
	for _, unit := range []string{"hands-plain", "hands-box"} {
		for script, want := range map[string]int{"exit 7": 7, "kill -9 $$": 137, "nosuchprogram": 127} {
			if r := c.Try("exec", unit, "sh", "-c", script); r.Code != want {
				c.Errorf("%s in %s: %v, want exit %d", script, unit, r, want)
			}
		}
		if r := c.Try("exec", unit, "nosuchprogram"); r.Code != 127 {
			c.Errorf("no such program in %s: %v", unit, r)
		}
	}
	if got := c.Ctl("shell", on, "hostname"); got != on+"\n" {
		c.Errorf("shell %s is on %s", on, got)
	}
}

// execOnATerminal: it has the size of ours, and a shell there is interactive.
func execOnATerminal(c *cluster.Cluster) {
	for _, what := range []string{"exec -it hands-plain sh", "exec -it hands-box sh", "shell m1"} {
		if code, out := typing(c, "stty size\nexit 5\n", what); code != 5 || !strings.Contains(out, "33 77") {
			c.Errorf("%s: exit %d, %s", what, code, out)
		}
	}
}

// typing runs clusterctl on a terminal of 33 lines of 77 characters.
func typing(c *cluster.Cluster, keys, args string) (code int, screen string) {
	program, err := filepath.Abs(filepath.Join(cluster.Bin, "clusterctl"))
	if err != nil {
		c.Fatal(err)
	}
	cmd := exec.CommandContext(c.Context(), "script", "-qec", "stty rows 33 columns 77; "+program+" "+args, "/dev/null")
	cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.Lab.Name(), "SHELL=/bin/sh")
	cmd.Stdin = strings.NewReader(keys)
	out, _ := cmd.CombinedOutput() // the exit code says it
	return cmd.ProcessState.ExitCode(), string(out)
}

// patternsAreAskedAbout on a terminal: a no leaves all as it is. Scripts aren't asked.
func patternsAreAskedAbout(c *cluster.Cluster) {
	c.Ctl("submit", c.File("hands-many@.service", cluster.Sleeper("")))
	c.Ctl("start", "hands-many@1", "hands-many@2")
	code, screen := typing(c, "n\n", "stop 'hands-many@*'")
	if code != 1 || !strings.Contains(screen, "stop 2 units: hands-many@1.service, hands-many@2.service? [y/N]") {
		c.Errorf("exit %d, %s", code, screen)
	}
	if on := c.Active("hands-many@*"); len(on) != 2 {
		c.Errorf("after a no, %d of 2 are active", len(on))
	}
	if code, screen := typing(c, "", "destroy hands-many@1"); code != 0 {
		c.Errorf("one that was named is asked about: exit %d, %s", code, screen)
	}
	c.Ctl("destroy", "hands-many@*")
}

// rebalances: what came to one machine goes to the others, after a plan.
func rebalances(c *cluster.Cluster) {
	c.Ctl("submit", c.File("hands-even@.service", cluster.Sleeper("[X-Cluster]\nMinAvailable=5\n")))
	c.Ctl("machine", "cordon", "m2", "m3")
	c.Ctl("start", "hands-even@1", "hands-even@2", "hands-even@3", "hands-even@4", "hands-even@5", "hands-even@6")
	c.Ctl("machine", "uncordon", "m2", "m3")
	plan := c.Ctl("rebalance", "--dry-run")
	if on := c.Active("hands-even@*"); !strings.Contains(plan, "would move from m1 to ") || on["hands-even@1.service"].Hostname != "m1" {
		c.Errorf("a dry run says %s, and leaves %v", plan, on)
	}
	c.Refused(2, []string{"there is no terminal to ask", "--yes"}, "rebalance")
	c.Ctl("rebalance", "--yes")
	on := map[string]int{}
	for _, s := range c.Active("hands-even@*") {
		on[s.Hostname]++
	}
	if on["m1"] > 4 || len(on) < 2 {
		c.Errorf("after it, machines have %v", on)
	}
	if again := c.Ctl("rebalance", "--yes"); !strings.Contains(again, "No unit would move") {
		c.Errorf("a second time: %s", again)
	}
	c.Ctl("destroy", "hands-even@*")
}

// topCounts: a busy unit is listed before others, with what it uses.
func topCounts(c *cluster.Cluster) {
	c.NeedsController("pids")
	c.Ctl("start", c.File("hands-busy.service", "[Service]\nExecStart=/bin/sh -c 'while :; do :; done'\n"))
	defer c.Ctl("destroy", "hands-busy")
	c.Eventually("the busy unit stands first", cluster.Soon, func() (string, bool) {
		out := c.Ctl("top", "--once", "--no-legend", "--fields", "unit,cpu,tasks", "hands-*")
		f := strings.Fields(out)
		return out, len(f) > 2 && f[0] == "hands-busy.service" && f[1] != "0.0%" && f[2] == "1"
	})
}

// execEndsWithClusterctl: what reads and prints nothing is ended, too.
func execEndsWithClusterctl(c *cluster.Cluster) {
	for unit, seconds := range map[string]string{"hands-plain": "76541", "hands-box": "76542"} {
		on := c.Active(unit + "*")[unit+".service"].Hostname
		cmd := exec.CommandContext(c.Context(), filepath.Join(cluster.Bin, "clusterctl"), "exec", unit, "sleep", seconds)
		cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.Lab.Name())
		if err := cmd.Start(); err != nil {
			c.Fatal(err)
		}
		there := func(want int) func() (string, bool) {
			return func() (string, bool) {
				out, code := c.On(on, "pgrep", "-x", "-f", "sleep "+seconds)
				return out, code == want
			}
		}
		c.Eventually("the program runs in "+unit, cluster.Soon, there(0))
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		c.Eventually("the program in "+unit+" is gone", cluster.Soon, there(1))
	}
}

func copiesKeepModes(c *cluster.Cluster) {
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
		c.In(dir, "cp", "site", unit+":/tmp/new")   // which becomes that
		c.In(dir, "cp", "./site", unit+":/tmp/new") // and now goes into it
		c.In(dir, "cp", unit+":/tmp/new", unit)
		c.In(dir, "cp", unit+":/tmp/new/site/.", unit+"/again")
		if got := list(unit + "/site"); got != want {
			c.Errorf("%s gave back\n%s\nwant\n%s", unit, got, want)
		}
		if got := list(unit + "/again"); got != want {
			c.Errorf("%s gave back\n%s\nwant\n%s", unit, got, want)
		}
		c.In(dir, "cp", unit+":/tmp/new/run", "one")
		c.Refused(1, []string{"nothere"}, "cp", unit+":/tmp/nothere", dir)
	}
	c.Refused(2, []string{"one path must be in a unit"}, "cp", "a", "b")
}

func systemctlsVerbs(c *cluster.Cluster) {
	pid := strings.TrimSpace(c.Ctl("show", "-p", "MainPID", "--value", "hands-plain"))
	on := c.Active("hands-plain*")["hands-plain.service"].Hostname
	if want := c.Show(on, "hands-plain.service", "MainPID")["MainPID"]; pid != want {
		c.Errorf("show says process %s, systemd %s", pid, want)
	}
	c.Refused(1, []string{"reload hands-plain.service on " + on}, "reload", "hands-plain")
	c.Ctl("kill", "-s", "KILL", "hands-plain")
	c.Eventually("it has failed", cluster.Soon, func() (string, bool) {
		r := c.Try("is-failed", "hands-plain")
		return r.Stdout, r.Code == 0
	})
	c.Ctl("reset-failed", "hands-plain")
	c.Eventually("that is forgotten", cluster.Soon, func() (string, bool) {
		r := c.Try("is-active", "hands-plain")
		return r.Stdout, r.Code == 3 && r.Stdout == "inactive\n"
	})
	c.Ctl("reload-or-restart", "hands-plain")
	c.Ctl("is-active", "--quiet", "hands-plain")
}

// systemctlByHeart types 43 lines that people type after systemctl. It works, or the answer says
// what to type here.
func systemctlByHeart(c *cluster.Cluster) {
	const unit = "hands-plain"
	_, freezes := c.On("m1", "test", "-e", "/sys/fs/cgroup/cgroup.controllers") // only with cgroup v2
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
		code, says := console.Shell(c, "", "EDITOR=true clusterctl "+strings.ReplaceAll(row.line, "X", unit))
		if code != row.code || !strings.Contains(says, row.says) {
			c.Errorf("%s: want exit code %d and %q, got %d:\n%s", row.line, row.code, row.says, code, says)
		}
	}
}
