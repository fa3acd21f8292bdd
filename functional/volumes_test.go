package functional

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestDatabaseStaysWithItsData: a database whose machine dies waits for it, goes on with
// its rows, isn't drained away from them, and moves together with them.
func TestDatabaseStaysWithItsData(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "data"}))
	const db = "db.service"
	c.ctl("start", c.file("pgdata.volume", "[Volume]\nVolumeName=pgdata\n"), c.file("db.container", `[Container]
Image=busybox
Volume=pgdata.volume:/data
Exec=/bin/sh -c "echo started >>/data/rows; sync /data/rows; exec sleep infinity"
`))
	home := c.active(db)[db].Hostname
	rows := func(machine string) string {
		text, _ := c.on(machine, "cat", "/var/lib/nsrun/volumes/pgdata/rows")
		return strings.TrimSpace(text)
	}
	c.eventually("db has written its row", soon, func() (string, bool) { return rows(home), rows(home) != "" })
	c.must(home, "sh", "-c", "head -c 3000000 /dev/urandom >/var/lib/nsrun/volumes/pgdata/table; sync -f /var/lib/nsrun")
	sum := c.must(home, "sha256sum", "/var/lib/nsrun/volumes/pgdata/table")

	if err := c.lab.Kill(home); err != nil {
		t.Fatal(err)
	}
	waits := func(words ...string) {
		t.Helper()
		c.eventually("db waits: "+strings.Join(words, " "), failover, func() (string, bool) {
			text := c.try("list-units", db).stdout
			for _, w := range words {
				if !strings.Contains(text, w) {
					return text, false
				}
			}
			return text, true
		})
	}
	waits("its data (pgdata", "is on "+home+", which is dead")
	if err := c.lab.Start(t.Context(), home); err != nil {
		t.Fatal(err)
	}
	c.awaitAlive()
	c.eventually("db runs with its rows", time.Minute, func() (string, bool) {
		got := rows(home)
		return got, got == "started\nstarted"
	})
	if now := c.becomeActive(db)[db].Hostname; now != home {
		t.Errorf("db is on %s, its data on %s", now, home)
	}

	if r := c.try("machine", "drain", home, "--deadline", "20s"); r.code == 0 || !strings.Contains(r.String(), "its data (pgdata") {
		t.Errorf("drain doesn't say what can't leave: %s", r)
	}
	waits("its data (pgdata", "being drained", "clusterctl volume move pgdata")
	to := "m1"
	if home == to {
		to = "m2"
	}
	c.refused(1, []string{db + " is using it on " + home, "clusterctl stop " + db}, "volume", "move", "pgdata", to)
	c.ctl("volume", "move", "pgdata", to, "--stop")
	if now := c.active(db)[db].Hostname; now != to {
		t.Errorf("db is on %s, its data went to %s", now, to)
	}
	if got := c.must(to, "sha256sum", "/var/lib/nsrun/volumes/pgdata/table"); got != sum {
		t.Errorf("the table is %s, and was %s", got, sum)
	}
	c.eventually("db has added a row to those that moved", soon, func() (string, bool) {
		got := rows(to)
		return got, got == "started\nstarted\nstarted"
	})
	if out, code := c.on(home, "ls", "/var/lib/nsrun/volumes/pgdata"); code == 0 {
		t.Errorf("the old copy is still on %s: %s", home, out)
	}
	c.ctl("stop", db)
	c.ctl("volume", "move", "pgdata", home, "--keep")
	for _, target := range []string{home, to} {
		c.eventually("a move to "+target+" advises to remove the older copy", soon, func() (string, bool) {
			r := c.try("volume", "move", "pgdata", target)
			return r.String(), r.code == 1 && strings.Contains(r.stderr, "clusterctl volume rm pgdata --machine "+to)
		})
	}
}

// TestVolumeMoveChecksFirst: a move that would fail stops nothing, and one that is made takes
// all files along, runs no finished job again, and leaves nothing hidden.
func TestVolumeMoveChecksFirst(t *testing.T) {
	c := clusterPool.cluster(t)
	const db, job, volumes = "mv-db.service", "mv-job.service", "/var/lib/nsrun/volumes/"
	c.ctl("start", c.file("mv-db.container", "[Container]\nImage=busybox\nVolume=mv-a:/a\nVolume=mv-b:/b\nExec=sleep infinity\n[X-Cluster]\nMachineMetadata=hostname!=m3\nPrefer=hostname=m1\n"))
	c.ctl("start", c.file("mv-job.container", "[Container]\nImage=busybox\nVolume=mv-a:/a\nExec=sh -c \"echo ran >>/a/runs\"\n[Service]\nType=oneshot\n[X-Cluster]\nPrefer=hostname=m1\n"))
	defer func() {
		c.ctl("destroy", db, job)
		c.ctl("volume", "rm", "--yes", "mv-a")
		c.ctl("volume", "rm", "--yes", "mv-b")
	}()
	c.eventually("the job has finished", soon, func() (string, bool) {
		text := c.ctl("list-units", job)
		return text, strings.Contains(text, "finished")
	})
	c.must("m1", "sh", "-c", "cd "+volumes+`mv-a && echo x >"$(printf 'caf\351')" && truncate -s 1000G disk && head -c 3000000 /dev/urandom >rows`)
	before := c.identity("m1", db)

	c.refused(6, []string{"clusterctl volume move mv-a mv-b m2 --stop"}, "volume", "move", "mv-a", "m2", "--stop")
	c.refused(6, []string{db + " could not run after a move to m3", "hostname"}, "volume", "move", "mv-a", "mv-b", "m3", "--stop")
	c.must("m2", "sh", "-c", "mkdir -p "+volumes+".coming.mv-a && mount -t tmpfs -o size=2m small "+volumes+".coming.mv-a")
	c.refused(1, []string{"m2 has too little space for mv-a"}, "volume", "move", "mv-a", "mv-b", "m2", "--stop")
	c.must("m2", "umount", volumes+".coming.mv-a")
	if plan := c.ctl("volume", "move", "mv-a", "mv-b", "m2", "--stop", "--dry-run"); !strings.Contains(plan, "Would stop "+db) || strings.Contains(plan, job) {
		t.Errorf("the plan is\n%s", plan)
	}
	if now := c.identity("m1", db); now != before {
		t.Errorf("%s was restarted for nothing: %s, and before %s", db, now, before)
	}

	if r := c.try("volume", "move", "mv-a", "mv-b", "m2", "--stop"); r.code != 0 || strings.Contains(r.stderr, "warning") {
		t.Fatalf("the move: %v", r)
	}
	if on := c.active(db)[db].Hostname; on != "m2" {
		t.Errorf("%s is on %s", db, on)
	}
	if got := c.ctl("exec", db, "sh", "-c", "cat /a/runs /a/caf*; stat -c %s /a/disk"); got != "ran\nx\n1073741824000\n" {
		t.Errorf("the volume has %q", got)
	}
	if list := c.ctl("volume", "list"); strings.Contains(list, ".coming.mv-") {
		t.Errorf("a partial copy is left:\n%s", list)
	}

	// An archive of the running unit's volume, larger than a request may be, makes a new volume
	// that a unit finds. A cut one changes nothing.
	archive := filepath.Join(t.TempDir(), "b.tar")
	c.ctl("exec", db, "sh", "-c", "echo old >/b/note; chown 70:71 /b/note; truncate -s 70M /b/disk")
	c.refused(1, []string{db, "--stop"}, "volume", "export", "mv-b", archive)
	c.ctl("volume", "export", "mv-b", archive, "--stop")
	c.ctl("volume", "import", "mv-new", archive, "--machine", "m3")
	c.ctl("start", c.file("mv-new.container", "[Container]\nImage=busybox\nVolume=mv-new:/b\nExec=sleep infinity\n[X-Cluster]\nPrefer=hostname=m1\n"))
	if got := c.ctl("exec", "mv-new", "sh", "-c", "cat /b/note; stat -c %u:%g /b/note"); got != "old\n70:71\n" {
		t.Errorf("the new volume has %q", got)
	}
	c.ctl("destroy", "mv-new")
	c.ctl("volume", "rm", "--yes", "mv-new")
	c.ctl("exec", db, "sh", "-c", "echo new >/b/note")
	c.refused(1, []string{db, "--stop"}, "volume", "import", "mv-b", archive, "--replace")
	c.refused(1, []string{"present data of mv-a"}, "volume", "import", "mv-b", archive, "--replace", "--stop")
	c.ctl("stop", db)
	c.refused(1, []string{"incomplete"}, "volume", "import", "mv-b", c.file("cut.tar", "cut"), "--replace")
	c.ctl("start", db)
	kept := c.ctl("exec", db, "cat", "/b/note")
	c.ctl("stop", db)
	c.ctl("volume", "import", "mv-b", archive, "--replace")
	c.ctl("start", db)
	if got := c.ctl("exec", db, "cat", "/b/note"); kept != "new\n" || got != "old\n" {
		t.Errorf("the volume has %q after the failed import, and %q after the good one", kept, got)
	}

	// A move leaves out a volume that has arrived already.
	c.ctl("stop", db)
	c.ctl("volume", "move", "mv-b", "m1")
	c.ctl("volume", "move", "mv-a", "mv-b", "m1")
	c.ctl("start", db)
	if on := c.active(db)[db].Hostname; on != "m1" {
		t.Errorf("after the move back, %s is on %s", db, on)
	}
}
