package backups

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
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

// TestNoUnitStartsEmptyWhileItsBackupExists: on a new site, and after the loss of a machine, units wait
// for a choice, and status offers the restore.
func TestNoUnitStartsEmptyWhileItsBackupExists(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "volumehold", Machines: 2})
	// The former site's repository is in a directory that clusterd's own sandbox hides.
	archive := c.Must("m1", "sh", "-ec", `cd $(mktemp -d); export RESTIC_REPOSITORY=/var/tmp/repo RESTIC_PASSWORD=horse
		restic init >/dev/null
		for v in shop_rows shop_path.data notes; do mkdir $v; echo 42 >$v/sum; restic backup -q --host clusterd --tag $v --tag history=former $v; done
		tar -C /var/tmp -cz repo | base64`)
	c.Must("m2", "sh", "-ec", `echo "$0" | base64 -d | tar -C /var/tmp -xz`, archive)
	c.Refused(4, []string{"clusterctl secret set backup"}, "volume", "backups")
	c.SetSecret("backup", "RESTIC_REPOSITORY=/var/tmp/repo\nRESTIC_PASSWORD=horse\n")
	console.Prints(c, []string{"notes", "shop_path.data", "shop_rows"}, "volume", "backups")

	const restore = "clusterctl restore --set shop"
	c.Refused(1, []string{"shop_path.data, shop_rows is new", restore}, "apply", "--yes", console.Unpack(c, heldProject)+"/shop")
	console.Prints(c, []string{"is new", restore}, "explain", "shop-db")
	console.Prints(c, []string{"ago (not restored)"}, "volume", "list", "-o", "wide")
	diagnosis.AdviceEnds(c, "is new, but has a backup", restore)
	c.BecomeActive("shop-db.service")
	if got := c.Ctl("exec", "shop-db", "cat", "/etc/sum", "/data/sum"); got != "42\n42\n" {
		t.Fatalf("the volumes have %q", got)
	}
	console.Prints(c, []string{"Last backup of shop_rows: ", " ago"}, "status", "shop-db")

	c.CutPower("m2")
	startByATimerIsHeld(c)
	diagnosis.AwaitAdvice(c, "its last backup is", restore)
	console.Prints(c, []string{"m2 is dead", restore}, "explain", "shop-db")
	if got := c.Ctl("volume", "backups", "shop_rows"); !strings.Contains(got, "shop_rows") ||
		strings.Contains(got, "notes") {
		t.Errorf("without a holder, the list is:\n%s", got)
	}
	console.Prints(c, []string{restore}, "machine", "remove", "m2", "--yes")
	diagnosis.AwaitAdvice(c, "its machine was removed", restore)
	if got := c.Ctl("volume", "problems"); strings.Contains(got, "empty") || strings.Count(got, "shop_rows") != 1 {
		t.Errorf("after the removal, the problems are:\n%s", got)
	}
}

// startByATimerIsHeld has systemd start a unit, as it does for a timer or a dependency.
func startByATimerIsHeld(c *cluster.Cluster) {
	c.Ctl("load", c.File("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n"+
		"Volume=notes:/etc\n[X-Cluster]\nBackup=yearly\nMachineID=m1\n"))
	c.Must("m1", "systemctl", "start", "--no-block", "notes.service")
	diagnosis.AwaitAdvice(c, "volume promote notes", "clusterctl restore notes")
	c.Says("m1", "notes.service", "waiting for volume notes")
	if files := c.Must("m1", "ls", "-A", "/var/lib/nsrun/volumes/notes/"); files != "" {
		c.Errorf("the held volume has %q", files)
	}
	c.Ctl("volume", "promote", "notes", "--yes")
	c.BecomeActive("notes.service")
}
