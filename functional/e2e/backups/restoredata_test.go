package backups

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// tillFiles is a set whose unit notes, outside its volumes, what it finds at each start.
const tillFiles = `-- till/db.container --
[Container]
Image=busybox
Exec=sh -c 'echo "found <$$(cat /rows/n /wal/n | xargs)>"; exec sleep infinity'
StopSignal=KILL
Volume=rows:/rows
Volume=wal:/wal
[X-Cluster]
Prefer=hostname=m2
Backup=yearly
-- trial/db.container.d/plain.conf --
[X-Cluster]
Backup=
-- backup.env --
RESTIC_REPOSITORY=/var/backups/repo
RESTIC_PASSWORD=right-horse
`

// TestRestoreReplacesNothingUntilItHasEverything: a damaged backup stops no unit and gives up no
// machine, a copy without Backup= gets the data, and a dead primary's writes are kept when it returns.
func TestRestoreReplacesNothingUntilItHasEverything(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "restoredata", Machines: 2}))
	dir := console.Unpack(c, tillFiles)
	write := func(unit, text string) {
		c.Ctl("exec", unit, "sh", "-c", "echo "+text+" | tee /rows/n >/wal/n; sync /rows/n")
	}
	has := func(unit, want string) {
		t.Helper()
		if got := c.Ctl("exec", unit, "cat", "/rows/n", "/wal/n"); strings.Join(strings.Fields(got), " ") != want+" "+want {
			t.Fatalf("%s has %q, want %s in both volumes", unit, got, want)
		}
	}
	c.In(dir, "secret", "set", "backup", "backup.env")
	c.In(dir, "apply", "--yes", "till")
	c.In(dir, "apply", "--yes", "--as", "trial", "till", "trial")
	c.Ctl("exec", "db", "sh", "-c", "head -c 30000 /dev/urandom >/wal/log; echo saved | tee /rows/n >/wal/n")
	c.Ctl("volume", "backup", "rows")
	write("db", "later")
	write("trial-db", "sample")
	process := c.Identity("m2", "db.service")

	said := c.Ctl("restore", "--set", "trial", "--from", "till", "--yes")
	has("trial-db", "saved")
	c.Ctl(strings.Fields(regexp.MustCompile(`volume restore .*`).FindString(said))...)
	has("trial-db", "sample")

	// The largest pack has the log, which is in the second volume.
	c.Script("m2", `cd /var/backups; cp -a repo whole; dd if=/dev/zero of="$(ls -S repo/data/*/* | head -1)" bs=1k seek=9 count=1 conv=notrunc`)
	c.Refused(1, []string{"of volume wal"}, "restore", "--set", "till", "--yes")
	diagnosis.AdviceShows(c, "was not restored at", "clusterctl volume operations", "of volume wal")
	if has("db", "later"); c.Identity("m2", "db.service") != process {
		t.Error("the unit was restarted by a restore of another set, or by one that failed")
	}

	c.Must("m1", "sh", "-c", `mkdir -p /var/backups; echo "$0" | base64 -d | tar -xzC /var/backups`, c.Script("m2", "tar -czC /var/backups repo whole | base64"))
	c.Refused(1, []string{"read back", "the repository is damaged"}, "volume", "backup", "rows")
	c.Eventually("status reports the backup that reuses the damaged pack", time.Minute, func() (string, bool) {
		out := c.Try("status").Stdout
		return out, strings.Contains(out, "read back backup")
	})
	c.CutPower("m2")
	c.AwaitState("m2", "dead")
	c.Refused(1, []string{"of volume wal"}, "restore", "db", "--yes")
	if list := c.Ctl("volume", "list"); !regexp.MustCompile(`(?m)^rows\s+m2`).MatchString(list) {
		t.Errorf("a restore that failed has given up the holder:\n%s", list)
	}
	c.Script("m1", "cd /var/backups; rm -r repo; mv whole repo")
	t.Log(c.Ctl("restore", "--all", "--yes"))
	c.Says("m1", "db.service", "found <saved saved>")
	if log := c.Journal("m1", "db.service"); strings.Contains(log, "found <>") {
		t.Errorf("the unit has run on empty volumes:\n%s", log)
	}

	c.PowerOn("m2")
	c.Eventually("m2 keeps its writes, and serves nothing", 2*time.Minute, func() (string, bool) {
		out, code := c.On("m2", "sh", "-c", "cd /var/lib/nsrun/pool/rows && grep later kept/*/rows/n && test ! -e live")
		return out, code == 0
	})
	has("db", "saved")
	c.Eventually("no download is left", time.Minute, func() (string, bool) {
		out := c.Script("m1", "ls -a /var/lib/nsrun/pool/rows /var/lib/nsrun/pool/rows/live")
		return out, !strings.Contains(out, "download")
	})
}
