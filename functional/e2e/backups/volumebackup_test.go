package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestVolumeComesBackFromItsBackup: a wrong password is reported and blocks nothing, a check
// judges the backup, plain restic reads it, and a new volume with the same name can't hide it, and is filled from it.
func TestVolumeComesBackFromItsBackup(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "volumebackup", Machines: 1}))
	const restic = "RESTIC_PASSWORD=right-horse restic --no-cache -r /var/backups/repo "
	const data = "/var/lib/nsrun/volumes/ledger/"
	setPassword := func(password string) {
		c.Ctl("secret", "set", "backup", c.File("backup.env",
			"RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD="+password+"\n"))
	}
	problem := func(words string) {
		t.Helper()
		c.Eventually("status says: "+words, 2*time.Minute, func() (string, bool) {
			text := c.Try("status").String()
			return text, strings.Contains(text, words)
		})
	}
	file := c.File("ledger.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n"+
		"Volume=ledger:/data\nVolume=/var/sockets:/sockets\n"+
		"HealthCmd=test \"$$(cat /data/sum)\" != 41 -a ! -S /sockets/live\n[X-Cluster]\nBackup=yearly\n")
	setPassword("right-horse")
	c.Must("m1", "mkdir", "/var/sockets")
	c.Ctl("start", file)
	c.Ctl("volume", "backup", "ledger")
	if r := c.Try("volume", "check", "ledger"); r.Code != 0 || !strings.Contains(r.Stderr, "have no files") {
		t.Errorf("want a warning for the backup of an empty volume: %v", r)
	}
	c.Must("m1", "sh", "-c", "echo 41 >"+data+"sum")
	c.Refused(1, []string{"has no files"}, "volume", "check", "ledger")
	c.Ctl("volume", "backup", "ledger")
	c.Must("m1", "sh", "-c", "echo 42 >"+data+"sum; chown 70:70 "+data+"; chmod 750 "+data)
	cluster.ReloadsBeforeStart(c, "m1", "cluster-check-")
	c.Refused(1, []string{"on the backup", "not healthy in 3s"}, "volume", "check", "ledger", "--timeout", "3s")
	c.Must("m1", "rm", data+"../.backup-history.ledger") // as on a standby that takes over just after the first backup
	c.Ctl("volume", "backup", "ledger")
	c.Must("m1", "systemd-run", "--socket-property=ListenStream=/var/sockets/live", "true")
	c.Ctl("volume", "check", "ledger")
	c.Must("m1", "rm", "/var/sockets/live")
	if got := c.Must("m1", "sh", "-c", restic+"dump --tag ledger latest /ledger/sum"); strings.TrimSpace(got) != "42" {
		t.Errorf("plain restic reads %q", got)
	}
	if out, code := c.On("m1", "sh", "-c", "systemctl cat ledger.service | grep LoadCredential"); code == 0 {
		t.Errorf("the unit gets the repository's password: %s", out)
	}
	c.Refused(1, []string{"is using it", "--stop"}, "volume", "restore", "ledger", "--from-backup", "--replace")

	// What a crash during a backup leaves must not keep the volume from being removed.
	c.Must("m1", "btrfs", "subvolume", "snapshot", "-r", "/var/lib/nsrun/pool/ledger/live",
		"/var/lib/nsrun/pool/ledger/backup/snapshot")
	c.Agreeing("destroy", "ledger")
	c.Agreeing("volume", "rm", "ledger", "--yes")
	c.Eventually("the volume is gone", time.Minute, func() (string, bool) {
		text := c.Must("m1", "ls", "/var/lib/nsrun/pool") + c.Ctl("volume", "list")
		return text, !strings.Contains(text, "ledger")
	})

	// The removal was a choice, so the unit starts empty, even with a wrong password.
	setPassword("wrong-horse")
	c.Ctl("start", file)
	c.Must("m1", "sh", "-c", "echo 0 >"+data+"sum")
	problem("wrong password")
	c.Eventually("the alert's metric says so, too", cluster.Soon, func() (string, bool) {
		return "", controlplane.Metrics(c, "m1")[`clusterd_volume_backup_failing{volume="ledger"}`] == 1
	})
	c.Active("ledger.service")
	setPassword("right-horse")
	problem("backups of another volume")
	c.Ctl("stop", "ledger")
	c.Refused(1, []string{"--replace"}, "volume", "restore", "ledger", "--from-backup")
	c.Ctl("volume", "restore", "ledger", "--from-backup", "--replace")
	c.Ctl("start", "ledger")
	if got := c.Ctl("exec", "ledger", "sh", "-c", "echo $(cat /data/sum; stat -c '%u %a' /data)"); strings.TrimSpace(got) != "42 70 750" {
		t.Errorf("content, owner and mode are %q", got)
	}
	c.Eventually("backups go on", 2*time.Minute, func() (string, bool) {
		text := c.Try("volume", "problems").String()
		return text, !strings.Contains(text, "backup")
	})
}
