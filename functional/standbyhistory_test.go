package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestStandbyIsWholeAndHasTheHistory: a drain finds changed bytes on the standby before the unit gets
// there. After a failover, a release goes back with its data, and the lost writes can be exported.
func TestStandbyIsWholeAndHasTheHistory(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "history"}))}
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
		l.ctl("apply", "--yes", dir)
	}
	list := func(fields string) string {
		return l.try("volume", "snapshots", "rows", "--no-legend", "--fields", fields).stdout
	}
	l.ctl("machine", "cordon", "m1")
	apply("1")
	l.write("one")
	l.ctl("exec", "ledger", "sh", "-c", "{ echo needle-in-the-pool; seq 20000; } >/rows/table")
	apply("2")
	l.write("migrated")
	l.ctl("volume", "snapshot", "rows")
	first, second := l.inSync("rows")
	l.eventually("both machines have the release's snapshot", soon, func() (string, bool) {
		text := strings.Join(strings.Fields(list("kind,copies")), " ")
		return text, strings.Contains(text, "release "+first+","+second)
	})

	l.must(second, "sh", "-ec", `pool=/var/lib/nsrun/pool.img
		at=$(head -c 200M $pool | grep -aobF -m1 needle-in-the-pool | cut -d: -f1)
		printf oops | dd of=$pool bs=1 seek=$at conv=notrunc,fsync`)
	l.ctl("machine", "drain", first)
	l.runsWith(second, "one", "migrated")
	l.must(second, "sh", "-c", "journalctl -u clusterd-copies | grep 'damaged copy replaced'")
	l.ctl("machine", "restore", first)
	l.inSync("rows")
	if said := l.ctl("volume", "scrub", "rows"); strings.Count(said, "is intact") != 2 {
		t.Errorf("the scrub says:\n%s", said)
	}

	l.must(second, "nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 7427 drop")
	l.write("unsent")
	l.cutPower(second)
	l.runsWith(first, "one", "migrated")
	l.ctl("volume", "restore", "rows", "wal", "--at", "now", "--stop")
	l.runsWith(first, "one", "migrated")
	l.ctl("rollback", "--set", "shop", "--data", "--yes")
	l.runsWith(first, "one")

	l.boot(second)
	l.reports("has writes on " + second)
	kept := strings.Fields(list("name"))[0]
	if archive := l.ctl("volume", "export", "wal", "--snapshot", kept); !strings.Contains(archive, "unsent") {
		t.Errorf("the export of %s lacks the last write", kept)
	}
	l.ctl("volume", "snapshot", "rows", "--delete", kept)
	l.refused(4, []string{"no snapshot " + kept}, "volume", "export", "wal", "--snapshot", kept)
}
