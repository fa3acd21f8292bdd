package functional

import (
	"regexp"
	"strings"
	"testing"
	"time"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "restoredata", Machines: 2}))
	dir := c.unpack(tillFiles)
	write := func(unit, text string) {
		c.ctl("exec", unit, "sh", "-c", "echo "+text+" | tee /rows/n >/wal/n; sync /rows/n")
	}
	has := func(unit, want string) {
		t.Helper()
		if got := c.ctl("exec", unit, "cat", "/rows/n", "/wal/n"); strings.Join(strings.Fields(got), " ") != want+" "+want {
			t.Fatalf("%s has %q, want %s in both volumes", unit, got, want)
		}
	}
	c.in(dir, "secret", "set", "backup", "backup.env")
	c.in(dir, "apply", "--yes", "till")
	c.in(dir, "apply", "--yes", "--as", "trial", "till", "trial")
	c.ctl("exec", "db", "sh", "-c", "head -c 30000 /dev/urandom >/wal/log; echo saved | tee /rows/n >/wal/n")
	c.ctl("volume", "backup", "rows")
	write("db", "later")
	write("trial-db", "sample")
	process := c.identity("m2", "db.service")

	said := c.ctl("restore", "--set", "trial", "--from", "till", "--yes")
	has("trial-db", "saved")
	c.ctl(strings.Fields(regexp.MustCompile(`volume restore .*`).FindString(said))...)
	has("trial-db", "sample")

	// The largest pack has the log, which is in the second volume.
	c.script("m2", `cd /var/backups; cp -a repo whole; dd if=/dev/zero of="$(ls -S repo/data/*/* | head -1)" bs=1k seek=9 count=1 conv=notrunc`)
	c.refused(1, []string{"of volume wal"}, "restore", "--set", "till", "--yes")
	c.adviceShows("was not restored at", "clusterctl volume operations", "of volume wal")
	if has("db", "later"); c.identity("m2", "db.service") != process {
		t.Error("the unit was restarted by a restore of another set, or by one that failed")
	}

	c.must("m1", "sh", "-c", `mkdir -p /var/backups; echo "$0" | base64 -d | tar -xzC /var/backups`, c.script("m2", "tar -czC /var/backups repo whole | base64"))
	c.refused(1, []string{"read back", "the repository is damaged"}, "volume", "backup", "rows")
	c.eventually("status reports the backup that reuses the damaged pack", time.Minute, func() (string, bool) {
		out := c.try("status").stdout
		return out, strings.Contains(out, "read back backup")
	})
	c.cutPower("m2")
	c.awaitState("m2", "dead")
	c.refused(1, []string{"of volume wal"}, "restore", "db", "--yes")
	if list := c.ctl("volume", "list"); !regexp.MustCompile(`(?m)^rows\s+m2`).MatchString(list) {
		t.Errorf("a restore that failed has given up the holder:\n%s", list)
	}
	c.script("m1", "cd /var/backups; rm -r repo; mv whole repo")
	t.Log(c.ctl("restore", "--all", "--yes"))
	c.says("m1", "db.service", "found <saved saved>")
	if log := c.journal("m1", "db.service"); strings.Contains(log, "found <>") {
		t.Errorf("the unit has run on empty volumes:\n%s", log)
	}

	c.powerOn("m2")
	c.eventually("m2 keeps its writes, and serves nothing", 2*time.Minute, func() (string, bool) {
		out, code := c.on("m2", "sh", "-c", "cd /var/lib/nsrun/pool/rows && grep later kept/*/rows/n && test ! -e live")
		return out, code == 0
	})
	has("db", "saved")
	c.eventually("no download is left", time.Minute, func() (string, bool) {
		out := c.script("m1", "ls -a /var/lib/nsrun/pool/rows /var/lib/nsrun/pool/rows/live")
		return out, !strings.Contains(out, "download")
	})
}
