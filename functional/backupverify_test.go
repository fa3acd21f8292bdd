package functional

import (
	"context"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestDamagedBackupIsFoundAndRepaired: a volume and the cluster share a repository, in which a byte
// changes. The problem names both, outlasts a read that fails, and ends with the manual's repair.
// Then the reads are overdue, and are made up.
func TestDamagedBackupIsFoundAndRepaired(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "verify", Machines: 1}))
	const environment = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
	shell := func(script string) string {
		t.Helper()
		return c.must("m1", "sh", "-ec", "set -a\n"+environment+script)
	}
	statusSays := func(words string, args ...string) {
		t.Helper()
		c.eventually("status says: "+words, time.Minute, func() (string, bool) {
			text := c.try(append([]string{"status"}, args...)...).String()
			return text, strings.Count(text, words) == 1
		})
	}
	c.refused(4, []string{"no backup has gone"}, "backup", "--verify")
	c.ctl("secret", "set", "backup", c.file("backup.env", environment))
	c.ctl("start", c.file("ledger.container",
		"[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=ledger:/data\n"+
			"[X-Cluster]\nBackup=yearly\n"))
	shell("head -c 2000000 /dev/urandom >/var/lib/nsrun/volumes/ledger/rows")
	c.ctl("volume", "backup", "ledger")
	c.ctl("backup", "--schedule", "yearly", "--to-key", backupPublicKey)
	statusSays("Verified: repository backup on m1: no data verified yet")

	pack := strings.TrimSpace(shell("ls -S /var/backups/repo/data/*/* | head -1"))
	shell("printf damage | dd of=" + pack + " bs=1 seek=1000 conv=notrunc")
	c.ctl("backup", "--verify", "--no-block")
	c.adviceShows("is damaged", "clusterctl help snapshots", "rebuild-index")
	statusSays("is damaged, so backups of the cluster and of ledger may not restore")
	statusSays("Verification of repository backup on m1: damaged", "ledger")
	t.Log(c.try("status"))

	shell("mv /var/backups/repo /var/backups/unmounted")
	c.refused(1, []string{"could not be read"}, "backup", "--verify")
	statusSays("is damaged")
	shell("mv /var/backups/unmounted /var/backups/repo; mv " + pack + " /root; restic --no-cache rebuild-index")
	c.refused(1, []string{"is damaged"}, "backup", "--verify") // the backups lack the pack's data
	c.ctl("volume", "backup", "ledger")
	c.adviceEnds("is damaged", "clusterctl backup --verify")
	statusSays("no damage found; last read")

	shell("mv /var/backups/repo /var/backups/unmounted")
	c.editRegistry(func(ctx context.Context, kv clientv3.KV) { forgetReads(ctx, t, kv) })
	statusSays("repository backup on m1: not known; no data verified yet; the last attempt failed")
	shell("mv /var/backups/unmounted /var/backups/repo")
	c.adviceEnds("was not read in time", "clusterctl backup --verify")
	statusSays("all data since")
	t.Log(c.try("status"))
}

// forgetReads gives each repository the record of one whose 28 shares have been due since 1970.
func forgetReads(ctx context.Context, t *testing.T, kv clientv3.KV) {
	all, err := kv.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range all.Kvs {
		if !strings.Contains(string(record.Key), "backup/verified/") {
			continue
		}
		if _, err := kv.Put(ctx, string(record.Key), "\x08\x01\x10\x01"+strings.Repeat("\x1a\x00", 28)); err != nil {
			t.Fatal(err)
		}
	}
}
