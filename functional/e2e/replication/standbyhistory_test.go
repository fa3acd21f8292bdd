package replication

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestStandbyIsWholeAndHasTheHistory: a drain finds changed bytes on the standby before the unit gets
// there. After a failover, a release goes back with its data, and the lost writes can be exported.
func TestStandbyIsWholeAndHasTheHistory(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "history"}))}
	dir := filepath.Join(t.TempDir(), "shop")
	apply := func(version string) {
		t.Helper()
		text := "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=SIGKILL\nEnvironment=VERSION=" + version +
			"\nVolume=rows:/rows\nVolume=wal:/wal\n[Service]\nSuccessExitStatus=SIGKILL\n" +
			"[X-Cluster]\nCopies=2\nMaxLoss=1min\nUpdateSettle=1s\n"
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "ledger.container"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		l.Ctl("apply", "--yes", dir)
	}
	list := func(fields string) string {
		return l.Try("volume", "snapshots", "rows", "--no-legend", "--fields", fields).Stdout
	}
	l.Ctl("machine", "cordon", "m1")
	apply("1")
	l.Write("one")
	l.Ctl("exec", "ledger", "sh", "-c", "{ echo needle-in-the-pool; seq 20000; } >/rows/table")
	apply("2")
	l.Write("migrated")
	l.Ctl("volume", "snapshot", "rows")
	first, second := storage.InSync(l.Cluster, "rows")
	l.Eventually("both machines have the release's snapshot", cluster.Soon, func() (string, bool) {
		text := strings.Join(strings.Fields(list("kind,copies")), " ")
		return text, strings.Contains(text, "release "+first+","+second)
	})

	l.Must(second, "sh", "-ec", `pool=/var/lib/nsrun/pool.img
		at=$(head -c 200M $pool | grep -aobF -m1 needle-in-the-pool | cut -d: -f1)
		printf oops | dd of=$pool bs=1 seek=$at conv=notrunc,fsync`)
	l.Ctl("machine", "drain", first)
	l.RunsWith(second, "one", "migrated")
	l.Must(second, "sh", "-c", "journalctl -u clusterd-copies | grep 'damaged copy replaced'")
	l.Ctl("machine", "restore", first)
	storage.InSync(l.Cluster, "rows")
	if said := l.Ctl("volume", "scrub", "rows"); strings.Count(said, "is intact") != 2 {
		t.Errorf("the scrub says:\n%s", said)
	}

	l.Must(second, "nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 7427 drop")
	l.Write("unsent")
	l.CutPower(second)
	l.RunsWith(first, "one", "migrated")
	l.Ctl("volume", "restore", "rows", "wal", "--at", "now", "--stop")
	l.RunsWith(first, "one", "migrated")
	l.Ctl("rollback", "--set", "shop", "--data", "--yes")
	l.RunsWith(first, "one")

	l.Boot(second)
	l.Reports("has writes on " + second)
	kept := strings.Fields(list("name"))[0]
	if archive := l.Ctl("volume", "export", "wal", "--snapshot", kept); !strings.Contains(archive, "unsent") {
		t.Errorf("the export of %s lacks the last write", kept)
	}
	l.Ctl("volume", "snapshot", "rows", "--delete", kept)
	l.Refused(4, []string{"no snapshot " + kept}, "volume", "export", "wal", "--snapshot", kept)
}
