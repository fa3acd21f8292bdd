package containers

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestExecIsTheUnits: what nsrun exec runs in a unit's container is in the
// unit's cgroup, so that limits and systemctl kill act on it, and is gone when
// the unit has stopped; it is out of nsrun exec's own.
//
//test:systemd it joins the cgroup of a unit
func TestExecIsTheUnits(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "exec", Machines: 1, Bare: true})
	const m = "m1"
	c.Must(m, "nsrun", "pull", "-q", "busybox")
	start := func() {
		t.Helper()
		c.Must(m, "systemd-run", "--quiet", "--collect", "--unit=b03exec", "--property=Type=notify", "--property=NotifyAccess=main", "--property=TasksMax=20", "--property=TimeoutStopSec=5",
			"nsrun", "run", "--rm", "--network=none", "--name", "b03exec", "busybox", "sh", "-c", "trap '' USR1; sleep infinity & wait") // a later fork could fail at TasksMax=
	}
	// join runs a program there, by a unit of its own, and returns what the unit's
	// cgroup holds.
	join := func(number string) {
		t.Helper()
		c.Must(m, "systemd-run", "--quiet", "--collect", "--unit=b03joins"+number, "nsrun", "exec", "b03exec", "sleep", number)
		c.Eventually("the program is there", cluster.Soon, func() (string, bool) {
			out, code := c.On(m, "pgrep", "-x", "-f", "sleep "+number)
			return out, code == 0
		})
		cgroup := c.Must(m, "sh", "-c", "cat /proc/$(pgrep -x -f 'sleep "+number+"')/cgroup")
		for line := range strings.Lines(cgroup) {
			line = strings.TrimSpace(line)
			systemds := strings.HasPrefix(line, "0::") || !*cluster.V2 && (strings.Contains(line, ":name=systemd:") || strings.Contains(line, ":pids:"))
			if systemds && !strings.HasSuffix(line, "/b03exec.service") {
				t.Errorf("the program is in %s, want b03exec.service: %s", line, cgroup)
			}
		}
		if own := c.Must(m, "systemctl", "show", "--value", "--property=MainPID", "b03joins"+number); own == "0" {
			t.Errorf("nsrun exec has gone without its program")
		}
	}
	gone := func(what, number string) {
		t.Helper()
		c.Eventually(what+": the program is gone, and its nsrun exec", cluster.Soon, func() (string, bool) {
			out, code := c.On(m, "pgrep", "-f", "sleep "+number)
			return out, code == 1
		})
	}

	start()
	join("7001")
	c.Must(m, "systemctl", "kill", "--signal=USR1", "b03exec") // the container's first process doesn't mind
	gone("systemctl kill", "7001")
	if state := c.Must(m, "systemctl", "is-active", "b03exec"); state != "active" {
		t.Errorf("the unit is %s", state)
	}
	join("7002")
	c.Must(m, "systemctl", "stop", "b03joins7002")
	gone("nsrun exec is stopped", "7002")
	join("7003")
	t.Run("TasksMax", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		c.NeedsController("pids")
		if _, code := c.On(m, "nsrun", "exec", "b03exec", "sh", "-c", "for i in $(seq 30); do sleep 5 & done; wait"); code == 0 {
			t.Error("thirty programs run, with TasksMax=20")
		}
	})
	c.Must(m, "systemctl", "stop", "b03exec")
	gone("the unit has stopped", "7003")
	if out, code := c.On(m, "nsrun", "exec", "b03exec", "true"); code != 1 {
		t.Errorf("exec into what is gone: exit %d, %s; want 1", code, out)
	}
}

// argumentsArriveAsTyped is a part of TestNoLoginIsNeeded.
func argumentsArriveAsTyped(c *cluster.Cluster) {
	const odd = "caf\xe9 \\n $HOME %n"
	on := c.Active("hands-box*")["hands-box.service"].Hostname
	for _, where := range [][]string{{"exec", "hands-box"}, {"exec", "hands-plain"}, {"shell", on}} {
		if got := c.Ctl(append(where, "printf", "%s", odd)...); got != odd {
			c.Errorf("%v got %q", where, got)
		}
	}
	local := c.File("latin1", "text")
	c.Ctl("cp", local, "hands-box:/tmp/caf\xe9")
	if got := c.Ctl("exec", "-e", "F=caf\xe9", "-w", "/tmp", "hands-box", "sh", "-c", `cat "$F"`); got != "text" {
		c.Errorf("the unit has %q", got)
	}
	if got := c.Ctl("cp", "hands-box:/tmp/caf\xe9", "/dev/fd/1"); got != "text" {
		c.Errorf("cp gave back %q", got)
	}
	c.Ctl("start", c.File("-hands.service", cluster.Sleeper("")))
	c.Ctl("exec", "--", "-hands.service", "true")
	c.Ctl("destroy", "--", "-hands.service")
}

// copiesReplaceOnlyPlainFiles is a part of TestNoLoginIsNeeded.
func copiesReplaceOnlyPlainFiles(c *cluster.Cluster) {
	const hosts = "192.0.2.1 far\n"
	local := c.File("hosts", hosts)
	c.Ctl("exec", "hands-box", "ln", "-s", "behind", "/tmp/link")
	for _, target := range []string{"/etc/hosts", "/dev/null", "/tmp/link"} { // the first is mounted
		c.Ctl("cp", local, "hands-box:"+target)
	}
	if got := c.Ctl("exec", "hands-box", "cat", "/etc/hosts", "/dev/null", "/tmp/behind"); got != hosts+hosts {
		c.Errorf("the unit has %q", got)
	}
	c.Refused(1, []string{"which cp does not replace"}, "cp", c.TempDir(), "hands-box:/tmp/link")
}

// The containers of these units don't start while nobody writes to their file of variables.
const slowStartFiles = `
-- direct.service --
[Service]
ExecStart=/usr/bin/nsrun run --rm --network=none --env-file /run/slow busybox sleep infinity
-- shell.service --
[Service]
ExecStart=/bin/sh -c 'read go </run/slow; exec nsrun run --rm --network=none busybox sleep infinity'
-- script.service --
[Service]
ExecStart=/bin/sh /run/script
-- plain.service --
[Service]
ExecStart=/bin/sleep infinity
-- box.container --
[Container]
Image=busybox
Exec=sleep infinity
Network=none
-- functions --
m1() { clusterctl lab shell m1 -- "$@"; }
arrives() {
	local args=(printf '[%s]' 'a;b' ';' '$HOME' '${HOME}' '$$' '%n' "it's" '"' '\' '' $'\n' $'caf\xe9')
	cmp <("${args[@]}") <(clusterctl "$@" -- "${args[@]}")
}
`

// TestExecRunsWhatAndWhereItIsTold: not on the machine while a container starts, and with the same
// bytes when systemd reloads.
//
//test:systemd it reads a transient unit again
func TestExecRunsWhatAndWhereItIsTold(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "told", Machines: 1})
	c.Must("m1", "sh", "-c", "mkfifo /run/slow; echo 'nsrun run --rm --network=none --env-file /run/slow busybox true; exit' >/run/script")
	console.Run(c, slowStartFiles, []console.Step{
		{"the units start", "clusterctl start box.container plain.service shell.service script.service && clusterctl start --no-block direct.service", console.AtOnce, 0, ""},
		{"", "m1 pgrep -c -f '^[a-z/]*nsrun run.*/run/slow' && clusterctl status direct | grep 'Main PID'", cluster.Soon, 0, "^2\n"},
		{"exec refuses", "clusterctl exec direct touch /run/stray", console.AtOnce, 1, "no running container"},
		{"also behind a shell", "clusterctl exec shell touch /run/stray", console.AtOnce, 1, "no running container"},
		{"or a script", "clusterctl exec script touch /run/stray", console.AtOnce, 1, "no running container"},
		{"so does cp", "clusterctl cp functions direct:/run/stray", console.AtOnce, 1, "no running container"},
		{"", "clusterctl cp direct:/etc/hostname .", console.AtOnce, 1, "no running container"},
		{"and port-forward", "m1 bash -c 'timeout 3 clusterctl port-forward direct 9099:7421 & for i in {1..20}; do : 2>/dev/null </dev/tcp/127.0.0.1/9099 && break; sleep 0.1; done; wait'", cluster.Soon, 0, "it is activating"},
		{"the machine is untouched", "m1 test -e /run/stray", console.AtOnce, 1, ""},
	})
	cluster.ReloadsBeforeStart(c, "m1", "clusterctl-exec-")
	console.Run(c, slowStartFiles, []console.Step{
		{"arguments arrive in a container", "arrives exec box", console.AtOnce, 0, ""},
		{"in a service", "arrives exec plain", console.AtOnce, 0, ""},
		{"on a machine", "arrives shell m1", console.AtOnce, 0, ""},
		{"and so do variables", `clusterctl exec -e 'A=$b;%n' box env`, console.AtOnce, 0, `A=\$b;%n`},
	})
}
