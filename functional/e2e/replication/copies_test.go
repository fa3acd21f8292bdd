package replication

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDataSurvivesItsMachine takes one unit's data through all changes of its primary.
func TestDataSurvivesItsMachine(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "copies"}))}
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"), l.File("ledger.container", storage.LedgerUnit))
	l.Write("plain")
	l.Ctl("start", "--replace", l.File("ledger.container", storage.LedgerUnit+"Copies=2\nMaxLoss=20s\nUpdateSettle=0\n"))
	l.RunsWith("m3", "plain")

	l.Write("moved")
	l.Ctl("volume", "move", "wal", "m2")
	l.RunsWith("m2", "plain", "moved")

	_, standby := storage.InSync(l.Cluster, "rows")
	l.Write("drained")
	l.Ctl("machine", "drain", "m2")
	l.RunsWith(standby, "plain", "moved", "drained")
	l.Ctl("machine", "restore", "m2")

	primary, standby := storage.InSync(l.Cluster, "rows")
	l.Write("sent")
	l.Arrives(standby, "sent")
	if said := l.Ctl("simulate", "--lose", primary); !strings.Contains(said, "; volume wal would lose") {
		t.Errorf("simulate --lose: %s", said)
	}
	l.CutPower(primary)
	l.RunsWith(standby, "plain", "moved", "drained", "sent")
	l.Eventually("the loss is an event", cluster.Soon, func() (string, bool) {
		said := l.Try("events").Stdout
		return said, regexp.MustCompile(`takes over from ` + primary + `; up to \d+ s of writes are lost`).MatchString(said)
	})
	l.Boot(primary)

	waitsForAnOperator(l)

	l.Refused(1, []string{"still has it"}, "volume", "rm", "rows", "wal", "--yes", "--unprotect=rows,wal")
	l.Agreeing("destroy", "ledger", "rows-volume")
	l.Agreeing("volume", "rm", "rows", "--yes")
	l.Agreeing("volume", "rm", "wal", "--yes")
	for _, m := range l.Running() {
		l.Eventually("nothing is left on "+m, cluster.Soon, func() (string, bool) {
			left, _ := l.On(m, "sh", "-c", "ls /var/lib/nsrun/pool /var/lib/nsrun/volumes 2>/dev/null | grep -v '^/'")
			return left, strings.TrimSpace(left) == ""
		})
	}
}

// waitsForAnOperator loses a primary whose standby has fallen behind, and gets it back.
func waitsForAnOperator(l storage.Ledger) {
	primary, standby := storage.InSync(l.Cluster, "rows")
	l.Must(standby, "nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; add rule inet test in tcp dport 7427 reject with tcp reset")
	l.Write("unsent")
	tooFarBehind := time.Now().Add(20 * time.Second) // MaxLoss=; the standby is out of sync sooner
	l.Reports("is not replicated to " + standby)
	l.Eventually("the standby is no longer in sync", cluster.Soon, func() (string, bool) {
		said := l.Try("volume", "list", "-o", "json").Stdout
		return said, strings.Contains(said, `"inSync": false`)
	})
	cluster.Pause(l.Cluster, time.Until(tooFarBehind))
	l.CutPower(primary)
	l.Reports("further behind than MaxLoss=20s")
	l.Must(standby, "nft", "delete table inet test")
	l.Ctl("volume", "promote", "rows", "--yes")
	l.RunsWith(standby, "plain", "moved", "drained", "sent")

	l.Boot(primary)
	storage.InSync(l.Cluster, "rows")
	l.Reports("has writes on " + primary)
	l.Must(primary, "sh", "-c", "grep unsent /var/lib/nsrun/pool/*/kept/*/rows/log")
	if out, code := l.On(primary, "nsrun", "run", "--rm", "--volume=wal:/wal", "busybox", "true"); code == 0 ||
		!strings.Contains(out, "does not hold it") {
		l.Errorf("the former primary serves its old data: exit code %d, %s", code, out)
	}
}

func TestSubPathsOfAReplicatedVolume(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "subpaths"}))}
	parts := strings.NewReplacer(
		"Volume=rows.volume:/rows", "Mount=type=volume,source=rows.volume,target=/rows,volume-subpath=a/rows",
		"Volume=wal:/wal", "Mount=type=volume,source=rows.volume,target=/wal,subpath=wal,volume-nocopy")
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.File("ledger.container", parts.Replace(storage.LedgerUnit)+"Copies=2\nMaxLoss=1min\n"))
	l.Write("first")
	l.Ctl("volume", "move", "rows", "m2")
	l.RunsWith("m2", "first")
	l.Must("m2", "grep", "first", "/var/lib/nsrun/volumes/rows/a/rows/log")
}
