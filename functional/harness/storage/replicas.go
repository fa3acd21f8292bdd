package storage

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// LedgerUnit has two volumes, one of them from a .volume file. Each start leaves a line in both.
const LedgerUnit = `[Container]
Image=busybox
RunInit=yes
Volume=rows.volume:/rows
Volume=wal:/wal
Exec=sh -c 'echo started | tee -a /rows/log >>/wal/log; exec sleep infinity'
[X-Cluster]
Prefer=hostname=m3
`

// ListedVolume is a line of volume list.
type ListedVolume struct {
	Name, Hostname string
	Replication    struct {
		Waits    string
		Standbys []struct {
			Hostname string
			InSync   bool
		}
	}
}

// InSync waits until a volume has exactly one standby, which has all that was written, and
// returns the primary and the standby.
func InSync(c *cluster.Cluster, volume string) (primary, standby string) {
	c.Helper()
	c.Eventually(volume+" has a standby that is in sync", cluster.CopyFailover, func() (string, bool) {
		var all []ListedVolume
		c.Read(&all, "volume", "list", "-o", "json")
		for _, v := range all {
			r := v.Replication
			isInSync := r.Waits == "" && len(r.Standbys) == 1 && r.Standbys[0].InSync
			if v.Name == volume && isInSync {
				primary = v.Hostname
				standby = r.Standbys[0].Hostname
				return "", true
			}
		}
		return fmt.Sprintf("%+v\n%s", all, c.Try("volume", "problems")), false
	})
	return primary, standby
}

// Ledger is the cluster of TestDataSurvivesItsMachine.
type Ledger struct{ *cluster.Cluster }

// Write appends a row to both volumes, and syncs them.
func (l Ledger) Write(row string) {
	l.Helper()
	l.Ctl("exec", "ledger", "sh", "-c", "echo "+row+" | tee -a /rows/log >>/wal/log; sync /rows/log /wal/log")
}

// Arrives waits until a standby has a row.
func (l Ledger) Arrives(standby, row string) {
	l.Helper()
	l.Eventually(row+" arrives on "+standby, cluster.Soon, func() (string, bool) {
		// The round after the one that brought the row shows that the standby has completed that.
		out, _ := l.On(standby, "sh", "-c", "grep -l "+row+" /var/lib/nsrun/pool/*/snapshots/*/wal/log")
		l.Try("exec", "ledger", "touch", "/wal/again")
		return out, strings.Count(out, "/wal/log") > 1
	})
}

// RunsWith waits until the unit runs on a machine, and checks its rows in both volumes.
func (l Ledger) RunsWith(machine string, rows ...string) {
	l.Helper()
	var got string
	l.Eventually("the unit runs on "+machine, cluster.CopyFailover, func() (string, bool) {
		seen := l.Try("list-units", "--no-legend", "--fields", "hostname,active", "ledger").Stdout
		r := l.Try("exec", "ledger", "cat", "/rows/log", "/wal/log")
		got = r.Stdout
		return seen + r.String(), strings.Join(strings.Fields(seen), " ") == machine+" active" && r.Code == 0
	})
	want := strings.Repeat(strings.Join(rows, "\n")+"\n", 2)
	if got = strings.ReplaceAll(got, "started\n", ""); got != want {
		l.Fatalf("its volumes have\n%swant\n%s", got, want)
	}
}

// Reports waits until volume problems prints some words, and returns its output.
func (l Ledger) Reports(words string) (problems string) {
	l.Helper()
	l.Eventually("a problem is reported: "+words, cluster.CopyFailover, func() (string, bool) {
		problems = l.Try("volume", "problems").Stdout
		return problems, strings.Contains(strings.Join(strings.Fields(problems), " "), words)
	})
	return problems
}

// Boot turns a machine on.
func (l Ledger) Boot(machine string) {
	l.Helper()
	if err := l.Lab.Start(l.Context(), machine); err != nil {
		l.Fatal(err)
	}
	l.AwaitAlive()
}

// AllInSync waits until a volume has exactly so many copies, all in sync.
func AllInSync(c *cluster.Cluster, volume string, copies int) (primary string, standbys []string) {
	c.Helper()
	c.Eventually(fmt.Sprint(volume, " has ", copies, " copies in sync"), cluster.RecoveryLimit, func() (string, bool) {
		var all []ListedVolume
		c.Read(&all, "volume", "list", "-o", "json")
		standbys = nil
		for _, v := range all {
			if v.Name != volume || v.Replication.Waits != "" || len(v.Replication.Standbys) != copies-1 {
				continue
			}
			primary = v.Hostname
			for _, standby := range v.Replication.Standbys {
				if standby.InSync {
					standbys = append(standbys, standby.Hostname)
				}
			}
		}
		return fmt.Sprintf("%+v", all), len(standbys) == copies-1
	})
	return primary, standbys
}

// PrimaryOf returns the machine that is the primary of a volume.
func PrimaryOf(c *cluster.Cluster, volume string) string {
	var all []ListedVolume
	c.Read(&all, "volume", "list", "-o", "json")
	for _, v := range all {
		if v.Name == volume {
			return v.Hostname
		}
	}
	return ""
}

// IdleBox begins a container that does nothing. It ends in [Container].
const IdleBox = "[X-Cluster]\nUpdateSettle=1\n[Container]\nImage=busybox\nStopSignal=KILL\nExec=sleep infinity\n"

// NamedLoss finds the seconds of writes that a message says may be lost.
var NamedLoss = regexp.MustCompile(`up to (\d+) s of writes`)
