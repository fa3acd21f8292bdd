package replication

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestNothingStartsOnOldData reverts a primary's disk, and then the registry to before the unit.
//
//test:promise no old data
func TestNothingStartsOnOldData(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, lab.Options{Name: "reverted"})}
	phrase := l.File("phrase", "correct horse\n")
	saved := filepath.Join(t.TempDir(), "backup")
	l.Ctl("backup", "--passphrase-file", phrase, saved)
	// Manual fencing rules out an ordinary failover, however long the lab takes to copy the disk.
	text := strings.Replace(storage.LedgerUnit, "rows.volume", "rows", 1) + "Copies=2\nMaxLoss=1min\nFencing=manual\n"
	l.Ctl("machine", "cordon", "m1")
	l.Ctl("start", l.File("ledger.container", text))
	l.Write("old")
	l.Arrives("m2", "old")
	if err := l.Lab.Snapshot("m3"); err != nil {
		t.Fatal(err)
	}
	l.AwaitAlive()
	l.RunsWith("m3", "old")
	l.Write("new")
	l.Arrives("m2", "new")
	if err := l.Lab.Restore(t.Context(), "m3"); err != nil {
		t.Fatal(err)
	}
	l.RunsWith("m2", "old", "new")
	storage.InSync(l.Cluster, "rows")
	if kept, _ := l.On("m3", "sh", "-c", "cat /var/lib/nsrun/pool/*/kept/*/wal/log"); strings.Count(kept, "started") > 1 {
		t.Errorf("the unit has started on the reverted disk:\n%s", kept)
	}

	l.CutPower("m2")
	l.CutPower("m3")
	l.At = "m1"
	l.Bring("m1", "saved", saved)
	l.Bring("m1", "phrase", phrase)
	l.Must("m1", "sh", "-ec", `systemctl stop clusterd; rm -r /var/lib/clusterd
		clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
	l.Eventually("the restored cluster store takes the unit", cluster.Soon, func() (string, bool) {
		r := l.Try("start", "--no-block", l.File("ledger.container", strings.Replace(text, "m3", "m1", 1)))
		return r.String(), r.Code == 0
	})
	for _, m := range []string{"m3", "m2"} {
		if err := l.Lab.Start(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	l.RunsWith("m2", "old", "new")
}
