package functional

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// ledgerUnit has two volumes, one of them from a .volume file. Each start leaves a line in both.
const ledgerUnit = `[Container]
Image=busybox
RunInit=yes
Volume=rows.volume:/rows
Volume=wal:/wal
Exec=sh -c 'echo started | tee -a /rows/log >>/wal/log; exec sleep infinity'
[X-Cluster]
Prefer=hostname=m3
`

// copyFailover includes the fence, and a new leader.
const copyFailover = 2 * time.Minute

// listedVolume is a line of volume list.
type listedVolume struct {
	Name, Hostname string
	Replication    struct {
		Waits    string
		Standbys []struct {
			Hostname string
			InSync   bool
		}
	}
}

// inSync waits until a volume has exactly one standby, which has all that was written, and
// returns the primary and the standby.
func (c *cluster) inSync(volume string) (primary, standby string) {
	c.Helper()
	c.eventually(volume+" has a standby that is in sync", copyFailover, func() (string, bool) {
		var all []listedVolume
		c.read(&all, "volume", "list", "-o", "json")
		for _, v := range all {
			if r := v.Replication; v.Name == volume && r.Waits == "" && len(r.Standbys) == 1 && r.Standbys[0].InSync {
				primary, standby = v.Hostname, r.Standbys[0].Hostname
				return "", true
			}
		}
		return fmt.Sprintf("%+v\n%s", all, c.try("volume", "problems")), false
	})
	return primary, standby
}

// ledger is the cluster of TestDataSurvivesItsMachine.
type ledger struct{ *cluster }

func (l ledger) write(row string) {
	l.Helper()
	l.ctl("exec", "ledger", "sh", "-c", "echo "+row+" | tee -a /rows/log >>/wal/log; sync /rows/log /wal/log")
}

// arrives waits until a standby has a row.
func (l ledger) arrives(standby, row string) {
	l.Helper()
	l.eventually(row+" arrives on "+standby, soon, func() (string, bool) {
		// The round after the one that brought the row shows that the standby has completed that.
		out, _ := l.on(standby, "sh", "-c", "grep -l "+row+" /var/lib/nsrun/pool/*/snapshots/*/wal/log")
		l.try("exec", "ledger", "touch", "/wal/again")
		return out, strings.Count(out, "/wal/log") > 1
	})
}

// runsWith waits until the unit runs on a machine, and checks its rows in both volumes.
func (l ledger) runsWith(machine string, rows ...string) {
	l.Helper()
	var got string
	l.eventually("the unit runs on "+machine, copyFailover, func() (string, bool) {
		seen := l.try("list-units", "--no-legend", "--fields", "hostname,active", "ledger").stdout
		r := l.try("exec", "ledger", "cat", "/rows/log", "/wal/log")
		got = r.stdout
		return seen + r.String(), strings.Join(strings.Fields(seen), " ") == machine+" active" && r.code == 0
	})
	want := strings.Repeat(strings.Join(rows, "\n")+"\n", 2)
	if got = strings.ReplaceAll(got, "started\n", ""); got != want {
		l.Fatalf("its volumes have\n%swant\n%s", got, want)
	}
}

func (l ledger) reports(words string) (problems string) {
	l.Helper()
	l.eventually("a problem is reported: "+words, copyFailover, func() (string, bool) {
		problems = l.try("volume", "problems").stdout
		return problems, strings.Contains(strings.Join(strings.Fields(problems), " "), words)
	})
	return problems
}

func (l ledger) boot(machine string) {
	l.Helper()
	if err := l.lab.Start(l.Context(), machine); err != nil {
		l.Fatal(err)
	}
	l.awaitAlive()
}

// TestDataSurvivesItsMachine takes one unit's data through all changes of its primary.
func TestDataSurvivesItsMachine(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "copies"}))}
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"), l.file("ledger.container", ledgerUnit))
	l.write("plain")
	l.ctl("start", "--replace", l.file("ledger.container", ledgerUnit+"Copies=2\nMaxLoss=20s\nUpdateSettle=0\n"))
	l.runsWith("m3", "plain")

	l.write("moved")
	l.ctl("volume", "move", "wal", "m2")
	l.runsWith("m2", "plain", "moved")

	_, standby := l.inSync("rows")
	l.write("drained")
	l.ctl("machine", "drain", "m2")
	l.runsWith(standby, "plain", "moved", "drained")
	l.ctl("machine", "restore", "m2")

	primary, standby := l.inSync("rows")
	l.write("sent")
	l.arrives(standby, "sent")
	if said := l.ctl("simulate", "--lose", primary); !strings.Contains(said, "; volume wal would lose") {
		t.Errorf("simulate --lose: %s", said)
	}
	l.cutPower(primary)
	l.runsWith(standby, "plain", "moved", "drained", "sent")
	l.eventually("the loss is an event", soon, func() (string, bool) {
		said := l.try("events").stdout
		return said, regexp.MustCompile(`takes over from ` + primary + `; up to \d+ s of writes are lost`).MatchString(said)
	})
	l.boot(primary)

	l.waitsForAnOperator()

	l.refused(1, []string{"still has it"}, "volume", "rm", "rows", "wal", "--yes", "--unprotect=rows,wal")
	l.agreeing("destroy", "ledger", "rows-volume")
	l.agreeing("volume", "rm", "rows", "--yes")
	l.agreeing("volume", "rm", "wal", "--yes")
	for _, m := range l.running() {
		l.eventually("nothing is left on "+m, soon, func() (string, bool) {
			left, _ := l.on(m, "sh", "-c", "ls /var/lib/nsrun/pool /var/lib/nsrun/volumes 2>/dev/null | grep -v '^/'")
			return left, strings.TrimSpace(left) == ""
		})
	}
}

// waitsForAnOperator loses a primary whose standby has fallen behind, and gets it back.
func (l ledger) waitsForAnOperator() {
	primary, standby := l.inSync("rows")
	l.must(standby, "nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; add rule inet test in tcp dport 7427 reject with tcp reset")
	l.write("unsent")
	tooFarBehind := time.Now().Add(20 * time.Second) // MaxLoss=; the standby is out of sync sooner
	l.reports("is not replicated to " + standby)
	l.eventually("the standby is no longer in sync", soon, func() (string, bool) {
		said := l.try("volume", "list", "-o", "json").stdout
		return said, strings.Contains(said, `"inSync": false`)
	})
	pause(l.cluster, time.Until(tooFarBehind))
	l.cutPower(primary)
	l.reports("further behind than MaxLoss=20s")
	l.must(standby, "nft", "delete table inet test")
	l.ctl("volume", "promote", "rows", "--yes")
	l.runsWith(standby, "plain", "moved", "drained", "sent")

	l.boot(primary)
	l.inSync("rows")
	l.reports("has writes on " + primary)
	l.must(primary, "sh", "-c", "grep unsent /var/lib/nsrun/pool/*/kept/*/rows/log")
	if out, code := l.on(primary, "nsrun", "run", "--rm", "--volume=wal:/wal", "busybox", "true"); code == 0 || !strings.Contains(out, "does not hold it") {
		l.Errorf("the former primary serves its old data: exit code %d, %s", code, out)
	}
}

func TestSubPathsOfAReplicatedVolume(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "subpaths"}))}
	parts := strings.NewReplacer(
		"Volume=rows.volume:/rows", "Mount=type=volume,source=rows.volume,target=/rows,volume-subpath=a/rows",
		"Volume=wal:/wal", "Mount=type=volume,source=rows.volume,target=/wal,subpath=wal,volume-nocopy")
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.file("ledger.container", parts.Replace(ledgerUnit)+"Copies=2\nMaxLoss=1min\n"))
	l.write("first")
	l.ctl("volume", "move", "rows", "m2")
	l.runsWith("m2", "first")
	l.must("m2", "grep", "first", "/var/lib/nsrun/volumes/rows/a/rows/log")
}
