package volumes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// slowToStop is a unit on m3 whose stop lasts for as long as that machine has /run/hold.
const slowToStop = "[Service]\nSuccessExitStatus=SIGKILL\nExecStopPost=/bin/sh -c 'touch /run/stopping-%N; while test -e /run/hold; do sleep 0.1; done'\n" +
	"[X-Cluster]\nPrefer=hostname=m3\nMachineMetadata=hostname!=m1\n" + storage.IdleBox

// loseClient ends a command with a signal while a unit that is slowToStop is stopping.
func loseClient(c *cluster.Cluster, unit string, signal syscall.Signal, args ...string) {
	c.Helper()
	c.Must("m3", "sh", "-c", "touch /run/hold; rm -f /run/stopping-"+unit)
	// Under nohup, the command would inherit that SIGHUP is ignored.
	program := []string{"--default-signal=HUP", filepath.Join(cluster.Bin, "clusterctl")}
	cmd := exec.CommandContext(c.Context(), "env", append(program, args...)...)
	cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.Lab.Name())
	cmd.Stderr = c.Output()
	c.Check(cmd.Start())
	c.Eventually(unit+" is stopping", cluster.CopyFailover, func() (string, bool) {
		out, code := c.On("m3", "ls", "/run/stopping-"+unit)
		return out, code == 0
	})
	_ = cmd.Process.Signal(signal) // a drain may have given up by itself
	_ = cmd.Wait()
}

// TestOperationsOutliveClientLeaderAndTarget: whoever is lost while a unit is stopped for its data,
// the unit runs again.
func TestOperationsOutliveClientLeaderAndTarget(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "operations"}))
	runsWith := func(unit, want string) {
		t.Helper()
		c.Eventually(unit+" runs on m3 with "+want, cluster.CopyFailover, func() (string, bool) {
			on := c.Try("list-units", "--no-legend", "--fields", "hostname,active", unit)
			r := c.Try("exec", unit, "cat", "/data/f")
			return on.String() + r.String() + c.Try("volume", "operations").Stdout,
				strings.Join(strings.Fields(on.Stdout+r.Stdout), " ") == "m3 active "+want
		})
	}
	write := func(unit, text string) { c.Ctl("exec", unit, "sh", "-c", "echo "+text+" >/data/f") }
	files := map[string]string{
		"db.container": slowToStop + "Volume=rows:/data\n" +
			"[X-Cluster]\nCopies=2\nMaxLoss=1min\n",
		"files.container": slowToStop + "Volume=plain:/data\n",
	}
	c.Ctl("apply", "--yes", "--set", "shop", c.DirWith(files))
	write("files", "plain")
	write("db", "one")
	first := strings.Fields(c.Ctl("volume", "snapshot", "rows"))[1]
	write("db", "two")
	storage.InSync(c, "rows")

	t.Log("a rollback restores the volume of a unit that it brings back")
	delete(files, "db.container")
	c.Ctl("apply", "--yes", "--unprotect=rows", "--set", "shop", c.DirWith(files))
	c.Must("m3", "sh", "-c", "echo migrated >/var/lib/nsrun/volumes/rows/f")
	c.Ctl("rollback", "--set", "shop", "--data", "--yes", "--leave-out", "plain")
	runsWith("db", "two")

	t.Log("a restore loses its client and its leader")
	loseClient(c, "db", syscall.SIGHUP, "volume", "restore", "rows", "--at", first, "--stop")
	if out, code := c.On("m3", "nsrun", "run", "--rm", "--volume=rows:/data", "busybox", "true"); code == 0 ||
		!strings.Contains(out, "volume operations") {
		t.Errorf("a container has started during the restore: %s", out)
	}
	if seen := c.Try("status").Stdout; !strings.Contains(strings.Join(strings.Fields(seen), " "), "restore of volume rows") {
		t.Errorf("status doesn't show the restore:\n%s", seen)
	}
	c.Must(controlplane.EngineLeader(c), "systemctl", "kill", "--kill-whom=main", "--signal=KILL", "clusterd")
	c.Must("m3", "rm", "/run/hold")
	runsWith("db", "one")
	c.Must("m2", "sh", "-c", "grep one /var/lib/nsrun/pool/rows/snapshots/*/rows/f")

	t.Log("a plain move and the hand-over of a drain lose their clients and their target")
	c.AwaitAlive()
	loseClient(c, "files", syscall.SIGKILL, "volume", "move", "plain", "m2", "--stop")
	loseClient(c, "db", syscall.SIGKILL, "machine", "drain", "m3")
	c.CutPower("m2")
	c.Must("m3", "rm", "/run/hold")
	runsWith("files", "plain")
	runsWith("db", "one")
}
