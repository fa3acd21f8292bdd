package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUpgradeMergesDatasets: the third release gave each .volume file a dataset, left the unit's
// plain volume out, and did not fence the unit.
func TestUpgradeMergesDatasets(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, lab.Options{Name: "merge", Machines: 2, Bin: builtRelease(t, thirdRelease)})}
	old := l.with(thirdRelease, "m1")
	const keys = "\n[X-Cluster]\nCopies=2\n"
	unit := func(more string) string {
		return l.file("ledger.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=rows.volume:/rows\nVolume=wal.volume:/wal\n"+
			more+"[X-Cluster]\nPrefer=hostname=m2\nUpdateSettle=0\n")
	}
	const withNotes = "Volume=notes:/notes\n"
	old.ctl("secret", "set", "backup", l.file("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"))
	old.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows"+keys), l.file("wal.volume", "[Volume]\nVolumeName=wal"+keys+"Backup=yearly\n"), unit(withNotes))
	l.write("old")
	old.ctl("exec", "ledger", "sh", "-c", "echo plain >/notes/log")
	snapshot := strings.Fields(old.ctl("volume", "snapshot", "wal"))[1]
	old.ctl("volume", "backup", "wal")
	l.inSync("rows")
	l.inSync("wal")

	names := []string{"ledger.service", "rows-volume.service", "wal-volume.service"}
	was := l.runs(names)
	l.upgrade("m1")
	l.reports("is not copied at one instant with notes, wal")
	l.reports("upgrade clusterd on m2")
	l.write("mixed")
	l.arrives("m1", "mixed")
	l.upgrade("m2")
	l.reports("the next restart merges them: clusterctl restart ledger.service")
	l.reports("would write on after a standby has taken over")
	if now := l.runs(names); now != was {
		t.Fatalf("before the upgrade:\n%s\nnow:\n%s", was, now)
	}

	old.ctl("restart", "ledger")
	l.runsWith("m2", "old", "mixed")
	l.must("m2", "sh", "-c", "systemctl show -p BindsTo ledger.service | grep cluster-lease")
	l.eventually("one dataset is left", copyFailover, func() (string, bool) {
		seen := l.must("m1", "ls", "/var/lib/nsrun/pool") + " " + l.must("m2", "ls", "/var/lib/nsrun/pool")
		return seen, strings.Join(strings.Fields(seen), " ") == "rows rows"
	})
	l.eventually("the only problem is that m2 holds it", copyFailover, func() (string, bool) {
		seen := l.try("volume", "problems").stdout
		return seen, strings.Count(seen, "next:") == 1 && strings.Contains(seen, "stops when either machine is down")
	})

	// An unused volume is not backed up, but can be exported, moves along, and comes back.
	l.ctl("start", "--replace", unit(""))
	if said := l.ctl("volume", "backup", "wal"); !strings.Contains(said, "rows") || strings.Contains(said, "notes") {
		t.Errorf("want backups of rows and wal: %s", said)
	}
	l.ctl("volume", "move", "rows", "wal", "m1")
	l.runsWith("m1", "old", "mixed")
	l.ctl("volume", "export", "notes", l.dir(nil)+"/notes.tar")
	l.ctl("rollback", "ledger")
	l.ctl("volume", "restore", "wal", "--at", snapshot, "--stop")
	if got := l.ctl("exec", "ledger", "cat", "/notes/log", "/wal/log"); got != "plain\nold\n" {
		t.Errorf("the plain volume and the old snapshot have %q", got)
	}
	l.refused(1, []string{"still has it"}, "volume", "rm", "notes", "--yes")
	l.ctl("start", "--replace", unit(""))
	l.ctl("volume", "rm", "notes", "--yes")
	l.eventually("only that volume is gone", soon, func() (string, bool) {
		seen := l.must("m1", "ls", "/var/lib/nsrun/pool/rows/live") + " " + l.must("m2", "ls", "/var/lib/nsrun/volumes")
		return seen, strings.Join(strings.Fields(seen), " ") == "rows wal rows wal" && !strings.Contains(l.ctl("volume", "list"), "notes")
	})

	l.ctl("unload", "ledger", "rows-volume", "wal-volume")
	if said := l.try("machine", "remove", "m1", "--dry-run").String(); strings.Contains(said, "would be lost") {
		t.Errorf("a standby has the data: %s", said)
	}
	l.ctl("machine", "drain", "m1")
	if holder, _ := l.inSync("rows"); holder != "m2" {
		t.Errorf("the drain has left the volumes of an unloaded unit on %s", holder)
	}
}
