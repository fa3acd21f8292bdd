package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// fourthTables prints the settings that addFourthFeatures has stored.
const fourthTables = `{ clusterctl ingress declarations; clusterctl grant list --fields set,copies,backup,units; }`

// addFourthFeatures stores records that are new in the fourth release: options of routes, a
// declaration, a set's policy, operations on a volume, and a schedule for the cluster's backups.
func (g guestbook) addFourthFeatures() {
	g.Helper()
	g.inSample(`routes='book.example.test, safe.example.test confirm=replicated, staff.example.test allow=192.0.2.0/24'
		sed -i "s|Route: book.example.test|Route: [$routes]|" book/compose.yaml
		clusterctl apply --yes book
		clusterctl ingress declare middleware lan@file allow=192.0.2.0/24
		clusterctl grant --set wiki --isolate --copies 2 --backup backup --units 50
		printf 'RESTIC_REPOSITORY=/var/backups/cluster\nRESTIC_PASSWORD=horse\n' | clusterctl secret set offsite
		clusterctl backup --schedule yearly --secret offsite --to-key '` + backupPublicKey + `'`)
	holder, standby := g.inSync("book_data")
	g.inSample("clusterctl volume move book_data " + standby)
	g.inSync("book_data")
	g.inSample("clusterctl volume move book_data " + holder)
	g.inSample(fourthTables + " >tables")
	g.hasFourthFeatures()
}

// hasFourthFeatures checks that the records of addFourthFeatures are still read and obeyed.
func (g guestbook) hasFourthFeatures() {
	g.Helper()
	g.inSample(fourthTables + " | diff tables -")
	g.comesToPrint("yearly", "backup", "--status")
	visitor := g.visit(ingressAddress, false)
	g.eventually("the route with confirm=replicated answers a POST", soon, func() (string, bool) {
		answer, err := visitor.request("POST", "https://safe.example.test/cgi-bin/sign")
		return fmt.Sprint(answer, err), err == nil
	})
	g.eventually("the guard refuses a visitor", soon, func() (string, bool) {
		_, err := visitor.request("GET", "https://staff.example.test/cgi-bin/sign")
		return fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "403")
	})
}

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
