package functional

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestNothingStartsOnOldData reverts a primary's disk, and then the registry to before the unit.
//
//test:promise no old data
func TestNothingStartsOnOldData(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, lab.Options{Name: "reverted"})}
	phrase, saved := l.file("phrase", "correct horse\n"), filepath.Join(t.TempDir(), "backup")
	l.ctl("backup", "--passphrase-file", phrase, saved)
	// Manual fencing rules out an ordinary failover, however long the lab takes to copy the disk.
	text := strings.Replace(ledgerUnit, "rows.volume", "rows", 1) + "Copies=2\nMaxLoss=1min\nFencing=manual\n"
	l.ctl("machine", "cordon", "m1")
	l.ctl("start", l.file("ledger.container", text))
	l.write("old")
	l.arrives("m2", "old")
	if err := l.lab.Snapshot("m3"); err != nil {
		t.Fatal(err)
	}
	l.awaitAlive()
	l.runsWith("m3", "old")
	l.write("new")
	l.arrives("m2", "new")
	if err := l.lab.Restore(t.Context(), "m3"); err != nil {
		t.Fatal(err)
	}
	l.runsWith("m2", "old", "new")
	l.inSync("rows")
	if kept, _ := l.on("m3", "sh", "-c", "cat /var/lib/nsrun/pool/*/kept/*/wal/log"); strings.Count(kept, "started") > 1 {
		t.Errorf("the unit has started on the reverted disk:\n%s", kept)
	}

	l.cutPower("m2")
	l.cutPower("m3")
	l.at = "m1"
	l.bring("m1", "saved", saved)
	l.bring("m1", "phrase", phrase)
	l.must("m1", "sh", "-ec", `systemctl stop clusterd; rm -r /var/lib/clusterd
		clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
	l.eventually("the restored cluster store takes the unit", soon, func() (string, bool) {
		r := l.try("start", "--no-block", l.file("ledger.container", strings.Replace(text, "m3", "m1", 1)))
		return r.String(), r.code == 0
	})
	for _, m := range []string{"m3", "m2"} {
		if err := l.lab.Start(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	l.runsWith("m2", "old", "new")
}
