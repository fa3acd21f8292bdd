package backups

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDamagedBackupIsFoundAndRepaired: a volume and the cluster share a repository, in which a byte
// changes. The problem names both, outlasts a read that fails, and ends with the manual's repair.
// Then the reads are overdue, and are made up.
func TestDamagedBackupIsFoundAndRepaired(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "verify", Machines: 1}))
	const environment = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
	shell := func(script string) string {
		t.Helper()
		return c.Must("m1", "sh", "-ec", "set -a\n"+environment+script)
	}
	statusSays := func(words string, args ...string) {
		t.Helper()
		c.Eventually("status says: "+words, time.Minute, func() (string, bool) {
			text := c.Try(append([]string{"status"}, args...)...).String()
			return text, strings.Count(text, words) == 1
		})
	}
	c.Refused(4, []string{"no backup has gone"}, "backup", "--verify")
	c.Ctl("secret", "set", "backup", c.File("backup.env", environment))
	c.Ctl("start", c.File("ledger.container",
		"[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=ledger:/data\n"+
			"[X-Cluster]\nBackup=yearly\n"))
	shell("head -c 2000000 /dev/urandom >/var/lib/nsrun/volumes/ledger/rows")
	c.Ctl("volume", "backup", "ledger")
	c.Ctl("backup", "--schedule", "yearly", "--to-key", storage.BackupPublicKey)
	statusSays("Verified: repository backup on m1: no data verified yet")

	pack := strings.TrimSpace(shell("ls -S /var/backups/repo/data/*/* | head -1"))
	shell("printf damage | dd of=" + pack + " bs=1 seek=1000 conv=notrunc")
	c.Ctl("backup", "--verify", "--no-block")
	diagnosis.AdviceShows(c, "is damaged", "clusterctl help snapshots", "rebuild-index")
	statusSays("is damaged, so backups of the cluster and of ledger may not restore")
	statusSays("Verification of repository backup on m1: damaged", "ledger")
	t.Log(c.Try("status"))

	shell("mv /var/backups/repo /var/backups/unmounted")
	c.Refused(1, []string{"could not be read"}, "backup", "--verify")
	statusSays("is damaged")
	shell("mv /var/backups/unmounted /var/backups/repo; mv " + pack + " /root; restic --no-cache rebuild-index")
	c.Refused(1, []string{"is damaged"}, "backup", "--verify") // the backups lack the pack's data
	c.Ctl("volume", "backup", "ledger")
	diagnosis.AdviceEnds(c, "is damaged", "clusterctl backup --verify")
	statusSays("no damage found; last read")

	shell("mv /var/backups/repo /var/backups/unmounted")
	controlplane.EditRegistry(c, func(ctx context.Context, kv clientv3.KV) { forgetReads(ctx, t, kv) })
	statusSays("repository backup on m1: not known; no data verified yet; the last attempt failed")
	shell("mv /var/backups/unmounted /var/backups/repo")
	diagnosis.AdviceEnds(c, "was not read in time", "clusterctl backup --verify")
	statusSays("all data since")
	t.Log(c.Try("status"))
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
