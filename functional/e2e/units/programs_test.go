package units

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

const programsDir = "/var/lib/clusterd-programs"

// programFiles is a directory with units and the programs that travel with them.
type programFiles struct {
	*cluster.Cluster
	path string
}

func (d programFiles) write(name, text string, mode os.FileMode) {
	d.Helper()
	file := filepath.Join(d.path, name)
	d.Check(os.MkdirAll(filepath.Dir(file), 0o755))
	d.Check(os.WriteFile(file, []byte(text), mode))
}

// build writes a binary of the host as ./shop, with a version in its last line.
func (d programFiles) build(binary, version string) {
	d.Helper()
	content, err := os.ReadFile(binary)
	d.Check(err)
	d.write("shop", string(content)+"\n"+version, 0o755)
}

// runs waits until a unit's main process is a child of systemd and executes a version of ./shop. It
// returns the machine.
func (d programFiles) runs(name, version string) (machine string) {
	d.Helper()
	d.Eventually(name+" runs "+version, 3*time.Minute, func() (string, bool) {
		var seen []string
		for _, m := range d.Running() {
			const script = `p=$(systemctl show -P MainPID $0); [ $p = 0 ] || echo $(awk '/^PPid/ {print $2}' /proc/$p/status) $(tail -n1 /proc/$p/exe)`
			if said, _ := d.On(m, "sh", "-c", script, name); said != "" {
				seen = append(seen, said)
				machine = m
			}
		}
		return fmt.Sprint(seen, cluster.Summary(d.Units())), slices.Equal(seen, []string{"1 " + version})
	})
	return machine
}

// TestProgramTravelsWithItsUnit takes ExecStart=./shop through updates, a drain and power cuts.
func TestProgramTravelsWithItsUnit(t *testing.T) {
	cluster.TakeTurn(t)
	const name = "shop.service"
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "programs"}))
	d := programFiles{c, c.TempDir()}
	d.write(name, "[Service]\nExecStart=./shop infinity\nDynamicUser=yes\n[X-Cluster]\nUpdateSettle=2\n", 0o644)
	apply := []string{"apply", "--yes", "--timeout=3m", "--set", "shop", d.path}

	d.build("/bin/sleep", "one")
	c.Refused(8, []string{"./shop would be uploaded"}, "apply", "--dry-run", "--set", "shop", d.path)
	if said := c.Ctl("image", "list"); strings.Contains(said, "shop") {
		t.Errorf("a dry run has uploaded: %s", said)
	}
	if r := c.Try(apply...); r.Code != 0 || strings.Contains(r.Stderr, programsDir) {
		t.Fatalf("the first apply: %v", r)
	}
	first := d.runs(name, "one")
	before := c.Identity(first, name)
	d.build("/bin/sleep", "one")
	if said := c.Ctl(apply...); strings.Contains(said, "uploaded") || c.Identity(first, name) != before {
		t.Errorf("the same binary was a change: %s", said)
	}

	d.build("/bin/sleep", "two")
	c.Ctl(apply...)
	d.runs(name, "two")
	if said := c.Ctl("diff", name) + c.Ctl("history", name); strings.Count(said, "./shop") < 2 {
		t.Errorf("diff and history don't both name the program: %s", said)
	}
	d.build("/bin/false", "bad")
	c.Refused(9, nil, apply...)
	machine := d.runs(name, "two")

	before = c.Identity(machine, name)
	const elfForS390x = "\x7fELF\x02\x02\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x16"
	d.write("shop", elfForS390x, 0o755)
	c.Refused(1, []string{"./shop", "s390x"}, apply...)
	if c.Identity(machine, name) != before {
		t.Error("a binary for other processors has stopped the service")
	}
	d.build("/bin/sleep", "three")
	c.Ctl(apply...)
	machine = d.runs(name, "three")
	c.Eventually("the machine has only the present program", cluster.Soon, func() (string, bool) {
		seen := c.Must(machine, "ls", "-A", programsDir)
		return seen, len(strings.Fields(seen)) == 1
	})

	c.Must(machine, "nsrun", "image", "prune", "--all", "--force")
	c.Must(machine, "systemctl", "stop", "clusterd")
	c.Must(machine, "systemctl", "restart", name)
	d.runs(name, "three")
	c.Must(machine, "systemctl", "start", "clusterd")
	c.AwaitAlive()

	c.Check(c.Lab.Kill(machine)) // it has received the upload
	second := d.runs(name, "three")
	c.Check(c.Lab.Start(c.Context(), machine))
	c.AwaitAlive()
	c.Check(os.Remove(filepath.Join(d.path, "shop")))
	c.Ctl("rollback", "--yes", "--timeout=3m", "--set", "shop")
	d.runs(name, "two")

	c.Ctl("machine", "drain", machine)
	c.Ctl("machine", "drain", second)
	last := d.runs(name, "two")
	if last == machine || last == second {
		t.Fatalf("it runs on the drained %s", last)
	}
	c.Check(c.Lab.KillAfterCommit(last))
	c.Check(c.Lab.Start(c.Context(), last))
	d.runs(name, "two")
}

// TestDirectoryTravelsWithItsUnit: scripts and a working directory, for templates, timers and copies.
func TestDirectoryTravelsWithItsUnit(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "workdir", Machines: 2})
	d := programFiles{c, c.TempDir()}
	d.write("site@.service", `[Service]
User=nobody
WorkingDirectory=./app
EnvironmentFile=./site.env
ExecStartPre=-./fail.sh
ExecStart=./app/bin/run.sh %i
[X-Cluster]
Instances=2
Conflicts=site@*
UpdateSettle=1
`, 0o644)
	d.write("site.env", "GREETING=hello\n", 0o600)
	d.write("fail.sh", "#!/bin/sh\nexit 1\n", 0o755)
	d.write("app/bin/run.sh", "#!/bin/sh\necho \"$GREETING $(cat current) $1 $(id -un)\"\nexec sleep infinity\n", 0o755)
	d.write("app/pages/index", "world", 0o644)
	d.write("app/example.service", "not a unit", 0o644)
	c.Check(os.Symlink("pages/index", filepath.Join(d.path, "app/current")))
	d.write("tick.timer", "[Timer]\nOnActiveSec=1\nAccuracySec=1ms\n", 0o644)
	d.write("tick.service", "[Service]\nType=oneshot\nExecStart=./%N.sh\n", 0o644)
	d.write("tick.sh", "#!/bin/sh\ntouch $0.log || echo \"$(id -un) can't write\"\n", 0o755)
	serve := func(prefix, page string) {
		t.Helper()
		for _, i := range []string{"1", "2"} {
			name := prefix + "site@" + i + ".service"
			c.Says(c.BecomeActive(name)[name].Hostname, name, "hello "+page+" "+i+" nobody")
		}
		timer := prefix + "tick.timer"
		c.Says(c.BecomeActive(timer)[timer].Hostname, prefix+"tick.service", "root can't write")
	}

	c.Ctl("verify", d.path)
	c.Ctl("apply", "--yes", "--timeout=3m", "--set", "site", d.path)
	serve("", "world")
	overlay := programFiles{c, c.TempDir()}
	overlay.write("app/pages/index", "staging", 0o644)
	c.Ctl("apply", "--yes", "--timeout=3m", "--as", "test", d.path, overlay.path)
	serve("test-", "staging")
	d.write("app/pages/index", "again", 0o644)
	c.Ctl("apply", "--yes", "--timeout=3m", "--set", "site", d.path)
	serve("", "again")

	c.Ctl("destroy", "--yes", "--set", "site")
	c.Ctl("destroy", "--yes", "--set", "test")
	c.Eventually("nothing is left of the programs", cluster.Soon, func() (string, bool) {
		seen := c.Must("m1", "ls", "-A", programsDir) + c.Must("m2", "ls", "-A", programsDir)
		return seen, seen == ""
	})
}
