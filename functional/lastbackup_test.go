package functional

import (
	"strings"
	"testing"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "lastbackup", Machines: 1}))
	const secret = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD="
	const restic = "RESTIC_PASSWORD=horse restic --no-cache -r /var/backups/repo "
	isClosed := func(volume string) {
		t.Helper()
		got := c.must("m1", "sh", "-c", restic+"dump --tag "+volume+" latest /"+volume+"/state")
		if list := c.ctl("volume", "list"); got != "closed" || strings.Contains(list, volume) {
			t.Errorf("the last backup of %s has %q, and the volumes are:\n%s", volume, got, list)
		}
	}
	unitOf := func(volume string) string { return strings.Replace(closingUnit, "VOLUME", volume, 1) }
	c.setSecret("far", secret+"horse\n")
	c.ctl("start", c.file("ledger.container", unitOf("ledger")), c.file("spare.container", unitOf("spare")))
	shop := c.dir(map[string]string{"shop-db.container": unitOf("shop-rows")})
	c.ctl("apply", "--yes", "--set", "shop", shop)
	c.ctl("volume", "backup", "--all")

	t.Log("an export is of the instant at which it began")
	c.script("m1", `cd /var/lib/nsrun/volumes/spare; head -c 50000000 /dev/zero >a-large; echo before >z-last
		clusterctl volume export spare | { head -c 512 >/tmp/e.tar; echo after >z-last; cat >>/tmp/e.tar; }
		test "$(tar -xOf /tmp/e.tar --wildcards '*z-last')" = before
		test -z "$(ls /var/lib/nsrun/pool/spare/exports)"`)

	c.agreeing("destroy", "ledger", "spare")
	c.setSecret("far", secret+"mule\n")
	failed := []string{"last backup", "wrong password", "--allow-no-backup"}
	c.refused(1, failed, "volume", "rm", "ledger", "--yes", "--unprotect=ledger")
	c.refused(1, failed, "destroy", "--set", "shop", "--purge", "--yes", "--unprotect=shop-rows")
	c.prints([]string{"its purge has stopped"}, "status")
	c.agreeing("volume", "rm", "spare", "--yes", "--allow-no-backup")

	t.Log("an apply ends the purge that has stopped")
	c.ctl("apply", "--yes", "--set", "shop", shop)
	c.refused(1, failed, "destroy", "--set", "shop", "--purge", "--yes", "--unprotect=shop-rows")

	c.setSecret("far", secret+"horse\n")
	if said := c.agreeing("volume", "rm", "ledger", "--yes"); strings.Count(said, "backed up as") != 1 {
		t.Errorf("volume rm says:\n%s", said)
	}
	isClosed("ledger")
	c.agreeing("destroy", "--set", "shop", "--purge", "--yes")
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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "halfbackup", Machines: 1}))
	const cache = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=files:/files\n" +
		"[X-Cluster]\nUpdateSettle=0\n"
	c.prints([]string{"all is well", "No backup: the cluster store"}, "status")
	c.setSecret("backup", "RESTIC_REPOSITORY=/var/backups/local\nRESTIC_PASSWORD=horse\n")
	files := map[string]string{"files.container": cache}
	for name, user := range map[string]string{"rooted": "", "dynamic": "DynamicUser=yes"} {
		files[name+".service"] = strings.NewReplacer("NAME", name, "USER", user).Replace(plainLedger)
	}
	c.ctl("apply", "--yes", "--set", "shop", c.dir(files))
	c.ctl("volume", "backup", "--all")

	for _, name := range []string{"rooted", "dynamic"} {
		c.prints([]string{name + ".service starts on the backup"}, "volume", "check", "state."+name)
		got := c.must("m1", "cat", "/var/lib/"+name+"/starts", "/run/"+name+"/starts", "/srv/starts")
		if got != "x\nx\nx" {
			t.Errorf("after the check of %s, production has the starts %q", name, got)
		}
	}
	c.script("m1", "echo 41 >/var/lib/dynamic/sum")
	c.ctl("volume", "backup", "state.dynamic")
	c.refused(1, []string{"dynamic.service on the backup: the service"}, "volume", "check", "state.dynamic")

	c.refused(1, []string{"files.service can write to it", "--stop"}, "volume", "export", "files", t.TempDir()+"/f.tar")
	c.ctl("exec", "files", "sh", "-c", "echo exported >/files/note")
	c.script("m1", "test $(clusterctl volume export files --stop | tar -xO) = exported")
	c.active("files.service")

	c.prints([]string{"Backups: 2 volumes, up to", "No backup: the cluster store; files", "but not files"}, "status")
	files["files.container"] += "Backup=no\n"
	before := c.identity("m1", "files.service")
	c.ctl("apply", "--yes", "--set", "shop", c.dir(files))
	if status := c.ctl("status"); strings.Contains(status, "but not") || c.identity("m1", "files.service") != before {
		t.Errorf("Backup=no has restarted its unit, or left the problem:\n%s", status)
	}
	const schedule = "clusterctl backup --schedule daily --to-key KEY"
	key := c.file("backup.key.pub", backupPublicKey)
	c.adviceEnds("has no backup, although volumes have", schedule, "KEY", key)
	c.ctl("status", "--acknowledge", "repository backup on m1")
	c.prints([]string{"all is well", "; the cluster store, "}, "status")
	c.ctl("status", "--unacknowledge", "repository backup on m1")
	remote := c.file("remote.env", c.serveSFTP("m1"))
	c.adviceEnds("is on the same machine as the data", "clusterctl secret set backup FILE", "FILE", remote)
}
