package functional

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestReplicationWithTheFourthRelease passes a volume between an old and an upgraded machine: in
// each direction by a move, and by a failover.
func TestReplicationWithTheFourthRelease(t *testing.T) {
	takeTurn(t)
	const old = "m3"
	const upgraded = "m2"
	l := ledger{ownCluster(t, servers(lab.Options{Name: "mixedcopies", Bin: builtRelease(t, fourthRelease)}))}
	l.ctl("machine", "cordon", "m1") // it must not become the standby
	volume := l.file("rows.volume", "[Volume]\nVolumeName=rows\n")
	l.with(fourthRelease, "m1").ctl("start", volume, l.file("ledger.container", ledgerUnit+"Copies=2\n"))
	l.inSync("rows")
	l.keepsUnits("the standby's upgrade", l.active("ledger.service"), func() { l.upgrade(upgraded) })

	var rows []string
	replicate := func(to string) (holder string) {
		row := fmt.Sprint("row", len(rows))
		rows = append(rows, row)
		holder, standby := l.inSync("rows")
		if standby != to {
			t.Fatalf("the standby is %s, want %s", standby, to)
		}
		l.write(row)
		l.arrives(to, row)
		return holder
	}
	for _, to := range []string{upgraded, old} {
		replicate(to)
		l.ctl("volume", "move", "rows", to)
		l.runsWith(to, rows...)
	}
	for _, to := range []string{upgraded, old} {
		holder := replicate(to)
		l.cutPower(holder)
		l.runsWith(to, rows...)
		l.boot(holder)
	}
	replicate(upgraded)
	if version := l.must(old, "clusterd", "version"); version == l.must(upgraded, "clusterd", "version") {
		t.Errorf("after their boots, both machines have %s", version)
	}
}
