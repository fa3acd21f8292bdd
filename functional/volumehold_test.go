package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// heldProject has a volume that its image fills, and one that its directory fills.
const heldProject = `
-- shop/compose.yaml --
services:
  db:
    image: busybox
    command: sleep infinity
    stop_signal: KILL
    network_mode: none
    volumes: ["rows:/etc", "./data:/data"]
    x-cluster: {Backup: yearly, Prefer: hostname=m2}
volumes:
  rows:
-- shop/data/sum --
0
`

// prints checks that a command's output has all the words, whatever its exit code.
func (c *cluster) prints(words []string, args ...string) {
	c.Helper()
	r := c.try(args...)
	for _, w := range words {
		if !strings.Contains(r.stdout+r.stderr, w) {
			c.Errorf("clusterctl %s: want it to say %q, got %v", strings.Join(args, " "), w, r)
		}
	}
}

// TestNoUnitStartsEmptyWhileItsBackupExists: on a new site, and after the loss of a machine, units wait
// for a choice, and status offers the restore.
func TestNoUnitStartsEmptyWhileItsBackupExists(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "volumehold", Machines: 2})
	// The former site's repository is in a directory that clusterd's own sandbox hides.
	archive := c.must("m1", "sh", "-ec", `cd $(mktemp -d); export RESTIC_REPOSITORY=/var/tmp/repo RESTIC_PASSWORD=horse
		restic init >/dev/null
		for v in shop_rows shop_path.data notes; do mkdir $v; echo 42 >$v/sum; restic backup -q --host clusterd --tag $v --tag history=former $v; done
		tar -C /var/tmp -cz repo | base64`)
	c.must("m2", "sh", "-ec", `echo "$0" | base64 -d | tar -C /var/tmp -xz`, archive)
	c.refused(4, []string{"clusterctl secret set backup"}, "volume", "backups")
	c.setSecret("backup", "RESTIC_REPOSITORY=/var/tmp/repo\nRESTIC_PASSWORD=horse\n")
	c.prints([]string{"notes", "shop_path.data", "shop_rows"}, "volume", "backups")

	const restore = "clusterctl restore --set shop"
	c.refused(1, []string{"shop_path.data, shop_rows is new", restore}, "apply", "--yes", c.unpack(heldProject)+"/shop")
	c.prints([]string{"is new", restore}, "explain", "shop-db")
	c.prints([]string{"ago (not restored)"}, "volume", "list", "-o", "wide")
	c.adviceEnds("is new, but has a backup", restore)
	c.becomeActive("shop-db.service")
	if got := c.ctl("exec", "shop-db", "cat", "/etc/sum", "/data/sum"); got != "42\n42\n" {
		t.Fatalf("the volumes have %q", got)
	}
	c.prints([]string{"Last backup of shop_rows: ", " ago"}, "status", "shop-db")

	c.cutPower("m2")
	c.startByATimerIsHeld()
	c.awaitAdvice("its last backup is", restore)
	c.prints([]string{"m2 is dead", restore}, "explain", "shop-db")
	if got := c.ctl("volume", "backups", "shop_rows"); !strings.Contains(got, "shop_rows") || strings.Contains(got, "notes") {
		t.Errorf("without a holder, the list is:\n%s", got)
	}
	c.prints([]string{restore}, "machine", "remove", "m2", "--yes")
	c.awaitAdvice("its machine was removed", restore)
	if got := c.ctl("volume", "problems"); strings.Contains(got, "empty") || strings.Count(got, "shop_rows") != 1 {
		t.Errorf("after the removal, the problems are:\n%s", got)
	}
}

// startByATimerIsHeld has systemd start a unit, as it does for a timer or a dependency.
func (c *cluster) startByATimerIsHeld() {
	c.ctl("load", c.file("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=notes:/etc\n[X-Cluster]\nBackup=yearly\nMachineID=m1\n"))
	c.must("m1", "systemctl", "start", "--no-block", "notes.service")
	c.awaitAdvice("volume promote notes", "clusterctl restore notes")
	c.says("m1", "notes.service", "waiting for volume notes")
	if files := c.must("m1", "ls", "-A", "/var/lib/nsrun/volumes/notes/"); files != "" {
		c.Errorf("the held volume has %q", files)
	}
	c.ctl("volume", "promote", "notes", "--yes")
	c.becomeActive("notes.service")
}
