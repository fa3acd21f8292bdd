package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkRestore compares the whole command restore, less the unit's own stop and start, with plain
// restic restore into the same pool. Both end with the data on the disk: restic itself syncs nothing.
func BenchmarkRestore(b *testing.B) {
	for _, data := range []struct{ name, make string }{
		{"large", "for i in 1 2 3 4; do head -c 512M /dev/urandom >$i; done"},
		{"small", "for i in $(seq 100); do mkdir $i; head -c 4000K /dev/urandom | split -b 4K -a 3 - $i/; done"},
	} {
		b.Run(data.name, func(b *testing.B) {
			c := cluster.Boot(b, lab.Options{Name: "restorebench", Machines: 1})
			const secret, pool = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n", "/var/lib/nsrun/pool/"
			c.Ctl("secret", "set", "backup", c.File("backup.env", secret))
			c.Ctl("start", c.File("files.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=files:/data\n[X-Cluster]\nBackup=yearly\n"))
			c.Script("m1", "cd /var/lib/nsrun/volumes/files; "+data.make)
			c.Ctl("volume", "backup", "files")
			var ours, plain, unsynced []time.Duration
			for range 3 {
				restart := timed(c, "stop", "files") + timed(c, "start", "files")
				ours = append(ours, timed(c, "restore", "files", "--yes")-restart)
				c.Eventually("the former content is deleted", 5*time.Minute, func() (string, bool) {
					out := c.Script("m1", "ls -a "+pool+"files/live")
					return out, !strings.Contains(out, ".download")
				})
				c.Script("m1", "sync -f "+pool)
				began := time.Now()
				c.Script("m1", "set -a\n"+secret+"restic --cache-dir "+pool+"files/backup/cache restore -q latest --target "+pool+".plain")
				unsynced = append(unsynced, time.Since(began))
				c.Script("m1", "sync -f "+pool)
				plain = append(plain, time.Since(began))
				c.Script("m1", "rm -r "+pool+".plain; sync -f "+pool)
			}
			b.Logf("clusterctl restore: %v; restic restore: %v, and with its sync: %v", ours, unsynced, plain)
			ratio := middle(ratios(ours, plain))
			b.ReportMetric(ratio, "restore/restic")
			b.ReportMetric(middle(ratios(ours, unsynced)), "restore/unsynced")
			goal.AtMost(b, "a restore, ratio to plain restic", ratio, 1.2)
		})
	}
}
