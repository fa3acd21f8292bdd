package functional

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// slowToStop is a unit on m3 whose stop lasts for as long as that machine has /run/hold.
const slowToStop = "[Service]\nSuccessExitStatus=SIGKILL\nExecStopPost=/bin/sh -c 'touch /run/stopping-%N; while test -e /run/hold; do sleep 0.1; done'\n" +
	"[X-Cluster]\nPrefer=hostname=m3\nMachineMetadata=hostname!=m1\n" + idleBox

// loseClient ends a command with a signal while a unit that is slowToStop is stopping.
func (c *cluster) loseClient(unit string, signal syscall.Signal, args ...string) {
	c.Helper()
	c.must("m3", "sh", "-c", "touch /run/hold; rm -f /run/stopping-"+unit)
	// Under nohup, the command would inherit that SIGHUP is ignored.
	program := []string{"--default-signal=HUP", filepath.Join(bin, "clusterctl")}
	cmd := exec.CommandContext(c.Context(), "env", append(program, args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CLUSTERD_LAB="+c.lab.Name()), c.Output()
	c.check(cmd.Start())
	c.eventually(unit+" is stopping", copyFailover, func() (string, bool) {
		out, code := c.on("m3", "ls", "/run/stopping-"+unit)
		return out, code == 0
	})
	_ = cmd.Process.Signal(signal) // a drain may have given up by itself
	_ = cmd.Wait()
}

// TestOperationsOutliveClientLeaderAndTarget: whoever is lost while a unit is stopped for its data,
// the unit runs again.
func TestOperationsOutliveClientLeaderAndTarget(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "operations"}))
	runsWith := func(unit, want string) {
		t.Helper()
		c.eventually(unit+" runs on m3 with "+want, copyFailover, func() (string, bool) {
			on, r := c.try("list-units", "--no-legend", "--fields", "hostname,active", unit), c.try("exec", unit, "cat", "/data/f")
			return on.String() + r.String() + c.try("volume", "operations").stdout, strings.Join(strings.Fields(on.stdout+r.stdout), " ") == "m3 active "+want
		})
	}
	write := func(unit, text string) { c.ctl("exec", unit, "sh", "-c", "echo "+text+" >/data/f") }
	files := map[string]string{
		"db.container": slowToStop + "Volume=rows:/data\n" +
			"[X-Cluster]\nCopies=2\nMaxLoss=1min\n",
		"files.container": slowToStop + "Volume=plain:/data\n",
	}
	c.ctl("apply", "--yes", "--set", "shop", c.dir(files))
	write("files", "plain")
	write("db", "one")
	first := strings.Fields(c.ctl("volume", "snapshot", "rows"))[1]
	write("db", "two")
	c.inSync("rows")

	t.Log("a rollback restores the volume of a unit that it brings back")
	delete(files, "db.container")
	c.ctl("apply", "--yes", "--unprotect=rows", "--set", "shop", c.dir(files))
	c.must("m3", "sh", "-c", "echo migrated >/var/lib/nsrun/volumes/rows/f")
	c.ctl("rollback", "--set", "shop", "--data", "--yes", "--leave-out", "plain")
	runsWith("db", "two")

	t.Log("a restore loses its client and its leader")
	c.loseClient("db", syscall.SIGHUP, "volume", "restore", "rows", "--at", first, "--stop")
	if out, code := c.on("m3", "nsrun", "run", "--rm", "--volume=rows:/data", "busybox", "true"); code == 0 || !strings.Contains(out, "volume operations") {
		t.Errorf("a container has started during the restore: %s", out)
	}
	if seen := c.try("status").stdout; !strings.Contains(strings.Join(strings.Fields(seen), " "), "restore of volume rows") {
		t.Errorf("status doesn't show the restore:\n%s", seen)
	}
	c.must(c.engineLeader(), "systemctl", "kill", "--kill-whom=main", "--signal=KILL", "clusterd")
	c.must("m3", "rm", "/run/hold")
	runsWith("db", "one")
	c.must("m2", "sh", "-c", "grep one /var/lib/nsrun/pool/rows/snapshots/*/rows/f")

	t.Log("a plain move and the hand-over of a drain lose their clients and their target")
	c.awaitAlive()
	c.loseClient("files", syscall.SIGKILL, "volume", "move", "plain", "m2", "--stop")
	c.loseClient("db", syscall.SIGKILL, "machine", "drain", "m3")
	c.cutPower("m2")
	c.must("m3", "rm", "/run/hold")
	runsWith("files", "plain")
	runsWith("db", "one")
}
