package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestVolumeComesBackFromItsBackup: a wrong password is reported and blocks nothing, a check
// judges the backup, plain restic reads it, and a new volume with the same name can't hide it, and is filled from it.
func TestVolumeComesBackFromItsBackup(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "volumebackup", Machines: 1}))
	const restic, data = "RESTIC_PASSWORD=right-horse restic --no-cache -r /var/backups/repo ", "/var/lib/nsrun/volumes/ledger/"
	setPassword := func(password string) {
		c.ctl("secret", "set", "backup", c.file("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD="+password+"\n"))
	}
	problem := func(words string) {
		t.Helper()
		c.eventually("status says: "+words, 2*time.Minute, func() (string, bool) {
			text := c.try("status").String()
			return text, strings.Contains(text, words)
		})
	}
	file := c.file("ledger.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=ledger:/data\nVolume=/var/sockets:/sockets\n"+
		"HealthCmd=test \"$$(cat /data/sum)\" != 41 -a ! -S /sockets/live\n[X-Cluster]\nBackup=yearly\n")
	setPassword("right-horse")
	c.must("m1", "mkdir", "/var/sockets")
	c.ctl("start", file)
	c.ctl("volume", "backup", "ledger")
	if r := c.try("volume", "check", "ledger"); r.code != 0 || !strings.Contains(r.stderr, "have no files") {
		t.Errorf("want a warning for the backup of an empty volume: %v", r)
	}
	c.must("m1", "sh", "-c", "echo 41 >"+data+"sum")
	c.refused(1, []string{"has no files"}, "volume", "check", "ledger")
	c.ctl("volume", "backup", "ledger")
	c.must("m1", "sh", "-c", "echo 42 >"+data+"sum; chown 70:70 "+data+"; chmod 750 "+data)
	c.reloadsBeforeStart("m1", "cluster-check-")
	c.refused(1, []string{"on the backup", "not healthy in 3s"}, "volume", "check", "ledger", "--timeout", "3s")
	c.must("m1", "rm", data+"../.backup-history.ledger") // as on a standby that takes over just after the first backup
	c.ctl("volume", "backup", "ledger")
	c.must("m1", "systemd-run", "--socket-property=ListenStream=/var/sockets/live", "true")
	c.ctl("volume", "check", "ledger")
	c.must("m1", "rm", "/var/sockets/live")
	if got := c.must("m1", "sh", "-c", restic+"dump --tag ledger latest /ledger/sum"); strings.TrimSpace(got) != "42" {
		t.Errorf("plain restic reads %q", got)
	}
	if out, code := c.on("m1", "sh", "-c", "systemctl cat ledger.service | grep LoadCredential"); code == 0 {
		t.Errorf("the unit gets the repository's password: %s", out)
	}
	c.refused(1, []string{"is using it", "--stop"}, "volume", "restore", "ledger", "--from-backup", "--replace")

	// What a crash during a backup leaves must not keep the volume from being removed.
	c.must("m1", "btrfs", "subvolume", "snapshot", "-r", "/var/lib/nsrun/pool/ledger/live", "/var/lib/nsrun/pool/ledger/backup/snapshot")
	c.agreeing("destroy", "ledger")
	c.agreeing("volume", "rm", "ledger", "--yes")
	c.eventually("the volume is gone", time.Minute, func() (string, bool) {
		text := c.must("m1", "ls", "/var/lib/nsrun/pool") + c.ctl("volume", "list")
		return text, !strings.Contains(text, "ledger")
	})

	// The removal was a choice, so the unit starts empty, even with a wrong password.
	setPassword("wrong-horse")
	c.ctl("start", file)
	c.must("m1", "sh", "-c", "echo 0 >"+data+"sum")
	problem("wrong password")
	c.eventually("the alert's metric says so, too", soon, func() (string, bool) {
		return "", c.metrics("m1")[`clusterd_volume_backup_failing{volume="ledger"}`] == 1
	})
	c.active("ledger.service")
	setPassword("right-horse")
	problem("backups of another volume")
	c.ctl("stop", "ledger")
	c.refused(1, []string{"--replace"}, "volume", "restore", "ledger", "--from-backup")
	c.ctl("volume", "restore", "ledger", "--from-backup", "--replace")
	c.ctl("start", "ledger")
	if got := c.ctl("exec", "ledger", "sh", "-c", "echo $(cat /data/sum; stat -c '%u %a' /data)"); strings.TrimSpace(got) != "42 70 750" {
		t.Errorf("content, owner and mode are %q", got)
	}
	c.eventually("backups go on", 2*time.Minute, func() (string, bool) {
		text := c.try("volume", "problems").String()
		return text, !strings.Contains(text, "backup")
	})
}
