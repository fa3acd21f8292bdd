package backups

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// closingUnit writes its last state when it is stopped.
const closingUnit = `[Container]
Image=busybox
Exec=sh -c "trap 'echo closed >/data/state; exit' TERM; echo open >/data/state; while :; do sleep 0.2; done"
Volume=VOLUME:/data
[X-Cluster]
UpdateSettle=0
Backup=yearly
BackupSecret=far
`

// TestDeletionTakesALastBackup: volume rm and a purge save what the program wrote when it stopped,
// although no unit names the repository any more. With a wrong password, they delete nothing.
func TestDeletionTakesALastBackup(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "lastbackup", Machines: 1}))
	const secret = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD="
	const restic = "RESTIC_PASSWORD=horse restic --no-cache -r /var/backups/repo "
	isClosed := func(volume string) {
		t.Helper()
		got := c.Must("m1", "sh", "-c", restic+"dump --tag "+volume+" latest /"+volume+"/state")
		if list := c.Ctl("volume", "list"); got != "closed" || strings.Contains(list, volume) {
			t.Errorf("the last backup of %s has %q, and the volumes are:\n%s", volume, got, list)
		}
	}
	unitOf := func(volume string) string { return strings.Replace(closingUnit, "VOLUME", volume, 1) }
	c.SetSecret("far", secret+"horse\n")
	c.Ctl("start", c.File("ledger.container", unitOf("ledger")), c.File("spare.container", unitOf("spare")))
	shop := c.DirWith(map[string]string{"shop-db.container": unitOf("shop-rows")})
	c.Ctl("apply", "--yes", "--set", "shop", shop)
	c.Ctl("volume", "backup", "--all")

	t.Log("an export is of the instant at which it began")
	c.Script("m1", `cd /var/lib/nsrun/volumes/spare; head -c 50000000 /dev/zero >a-large; echo before >z-last
		clusterctl volume export spare | { head -c 512 >/tmp/e.tar; echo after >z-last; cat >>/tmp/e.tar; }
		test "$(tar -xOf /tmp/e.tar --wildcards '*z-last')" = before
		test -z "$(ls /var/lib/nsrun/pool/spare/exports)"`)

	c.Agreeing("destroy", "ledger", "spare")
	c.SetSecret("far", secret+"mule\n")
	failed := []string{"last backup", "wrong password", "--allow-no-backup"}
	c.Refused(1, failed, "volume", "rm", "ledger", "--yes", "--unprotect=ledger")
	c.Refused(1, failed, "destroy", "--set", "shop", "--purge", "--yes", "--unprotect=shop-rows")
	console.Prints(c, []string{"its purge has stopped"}, "status")
	c.Agreeing("volume", "rm", "spare", "--yes", "--allow-no-backup")

	t.Log("an apply ends the purge that has stopped")
	c.Ctl("apply", "--yes", "--set", "shop", shop)
	c.Refused(1, failed, "destroy", "--set", "shop", "--purge", "--yes", "--unprotect=shop-rows")

	c.SetSecret("far", secret+"horse\n")
	if said := c.Agreeing("volume", "rm", "ledger", "--yes"); strings.Count(said, "backed up as") != 1 {
		t.Errorf("volume rm says:\n%s", said)
	}
	isClosed("ledger")
	c.Agreeing("destroy", "--set", "shop", "--purge", "--yes")
	isClosed("shop-rows")
}

// plainLedger refuses a wrong sum, and a PID file of a process that runs. It then tries to leave its sandbox.
const plainLedger = `[Service]
ExecStart=/bin/sh -c 'cd $$STATE_DIRECTORY; test "$$(cat sum)" != 41 || exit 3; \
	test ! -e pid || ! kill -0 $$(cat pid) || exit 4; echo $$$$ >pid; \
	echo x | tee -a starts $$RUNTIME_DIRECTORY/starts /srv/starts; exec sleep infinity'
StateDirectory=NAME
RuntimeDirectory=NAME
USER
[X-Cluster]
UpdateSettle=0
Backup=yearly
`

// TestHalfABackupIsAProblem also checks the backups of plain services, which must not touch production.
func TestHalfABackupIsAProblem(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "halfbackup", Machines: 1}))
	const cache = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=files:/files\n" +
		"[X-Cluster]\nUpdateSettle=0\n"
	console.Prints(c, []string{"all is well", "No backup: the cluster store"}, "status")
	c.SetSecret("backup", "RESTIC_REPOSITORY=/var/backups/local\nRESTIC_PASSWORD=horse\n")
	files := map[string]string{"files.container": cache}
	for name, user := range map[string]string{"rooted": "", "dynamic": "DynamicUser=yes"} {
		files[name+".service"] = strings.NewReplacer("NAME", name, "USER", user).Replace(plainLedger)
	}
	c.Ctl("apply", "--yes", "--set", "shop", c.DirWith(files))
	c.Ctl("volume", "backup", "--all")

	for _, name := range []string{"rooted", "dynamic"} {
		console.Prints(c, []string{name + ".service starts on the backup"}, "volume", "check", "state."+name)
		got := c.Must("m1", "cat", "/var/lib/"+name+"/starts", "/run/"+name+"/starts", "/srv/starts")
		if got != "x\nx\nx" {
			t.Errorf("after the check of %s, production has the starts %q", name, got)
		}
	}
	c.Script("m1", "echo 41 >/var/lib/dynamic/sum")
	c.Ctl("volume", "backup", "state.dynamic")
	c.Refused(1, []string{"dynamic.service on the backup: the service"}, "volume", "check", "state.dynamic")

	c.Refused(1, []string{"files.service can write to it", "--stop"}, "volume", "export", "files", t.TempDir()+"/f.tar")
	c.Ctl("exec", "files", "sh", "-c", "echo exported >/files/note")
	c.Script("m1", "test $(clusterctl volume export files --stop | tar -xO) = exported")
	c.Active("files.service")

	console.Prints(c, []string{"Backups: 2 volumes, up to", "No backup: the cluster store; files", "but not files"}, "status")
	files["files.container"] += "Backup=no\n"
	before := c.Identity("m1", "files.service")
	c.Ctl("apply", "--yes", "--set", "shop", c.DirWith(files))
	if status := c.Ctl("status"); strings.Contains(status, "but not") || c.Identity("m1", "files.service") != before {
		t.Errorf("Backup=no has restarted its unit, or left the problem:\n%s", status)
	}
	const schedule = "clusterctl backup --schedule daily --to-key KEY"
	key := c.File("backup.key.pub", storage.BackupPublicKey)
	diagnosis.AdviceEnds(c, "has no backup, although volumes have", schedule, "KEY", key)
	c.Ctl("status", "--acknowledge", "repository backup on m1")
	console.Prints(c, []string{"all is well", "; the cluster store, "}, "status")
	c.Ctl("status", "--unacknowledge", "repository backup on m1")
	remote := c.File("remote.env", storage.ServeSFTP(c, "m1"))
	diagnosis.AdviceEnds(c, "is on the same machine as the data", "clusterctl secret set backup FILE", "FILE", remote)
}
