package volumes

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDatabaseStaysWithItsData: a database whose machine dies waits for it, goes on with
// its rows, isn't drained away from them, and moves together with them.
func TestDatabaseStaysWithItsData(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "data"}))
	const db = "db.service"
	c.Ctl("start", c.File("pgdata.volume", "[Volume]\nVolumeName=pgdata\n"), c.File("db.container", `[Container]
Image=busybox
Volume=pgdata.volume:/data
Exec=/bin/sh -c "echo started >>/data/rows; sync /data/rows; exec sleep infinity"
`))
	home := c.Active(db)[db].Hostname
	rows := func(machine string) string {
		text, _ := c.On(machine, "cat", "/var/lib/nsrun/volumes/pgdata/rows")
		return strings.TrimSpace(text)
	}
	c.Eventually("db has written its row", cluster.Soon, func() (string, bool) { return rows(home), rows(home) != "" })
	c.Must(home, "sh", "-c", "head -c 3000000 /dev/urandom >/var/lib/nsrun/volumes/pgdata/table; sync -f /var/lib/nsrun")
	sum := c.Must(home, "sha256sum", "/var/lib/nsrun/volumes/pgdata/table")

	if err := c.Lab.Kill(home); err != nil {
		t.Fatal(err)
	}
	waits := func(words ...string) {
		t.Helper()
		c.Eventually("db waits: "+strings.Join(words, " "), cluster.Failover, func() (string, bool) {
			text := c.Try("list-units", db).Stdout
			for _, w := range words {
				if !strings.Contains(text, w) {
					return text, false
				}
			}
			return text, true
		})
	}
	waits("its data (pgdata", "is on "+home+", which is dead")
	if err := c.Lab.Start(t.Context(), home); err != nil {
		t.Fatal(err)
	}
	c.AwaitAlive()
	c.Eventually("db runs with its rows", time.Minute, func() (string, bool) {
		got := rows(home)
		return got, got == "started\nstarted"
	})
	if now := c.BecomeActive(db)[db].Hostname; now != home {
		t.Errorf("db is on %s, its data on %s", now, home)
	}

	if r := c.Try("machine", "drain", home, "--deadline", "20s"); r.Code == 0 || !strings.Contains(r.String(), "its data (pgdata") {
		t.Errorf("drain doesn't say what can't leave: %s", r)
	}
	waits("its data (pgdata", "being drained", "clusterctl volume move pgdata")
	to := "m1"
	if home == to {
		to = "m2"
	}
	c.Refused(1, []string{db + " is using it on " + home, "clusterctl stop " + db}, "volume", "move", "pgdata", to)
	c.Ctl("volume", "move", "pgdata", to, "--stop")
	if now := c.Active(db)[db].Hostname; now != to {
		t.Errorf("db is on %s, its data went to %s", now, to)
	}
	if got := c.Must(to, "sha256sum", "/var/lib/nsrun/volumes/pgdata/table"); got != sum {
		t.Errorf("the table is %s, and was %s", got, sum)
	}
	c.Eventually("db has added a row to those that moved", cluster.Soon, func() (string, bool) {
		got := rows(to)
		return got, got == "started\nstarted\nstarted"
	})
	if out, code := c.On(home, "ls", "/var/lib/nsrun/volumes/pgdata"); code == 0 {
		t.Errorf("the old copy is still on %s: %s", home, out)
	}
	c.Ctl("stop", db)
	c.Ctl("volume", "move", "pgdata", home, "--keep")
	for _, target := range []string{home, to} {
		c.Eventually("a move to "+target+" advises to remove the older copy", cluster.Soon, func() (string, bool) {
			r := c.Try("volume", "move", "pgdata", target)
			return r.String(), r.Code == 1 && strings.Contains(r.Stderr, "clusterctl volume rm pgdata --machine "+to)
		})
	}
}

// TestVolumeMoveChecksFirst: a move that would fail stops nothing, and one that is made takes
// all files along, runs no finished job again, and leaves nothing hidden.
func TestVolumeMoveChecksFirst(t *testing.T) {
	c := cluster.Borrow(t)
	const db = "mv-db.service"
	const job = "mv-job.service"
	const volumes = "/var/lib/nsrun/volumes/"
	c.Ctl("start", c.File("mv-db.container", "[Container]\nImage=busybox\nVolume=mv-a:/a\nVolume=mv-b:/b\n"+
		"Exec=sleep infinity\n[X-Cluster]\nMachineMetadata=hostname!=m3\nPrefer=hostname=m1\n"))
	c.Ctl("start", c.File("mv-job.container", "[Container]\nImage=busybox\nVolume=mv-a:/a\nExec=sh -c \"echo ran >>/a/runs\"\n[Service]\nType=oneshot\n[X-Cluster]\nPrefer=hostname=m1\n"))
	defer func() {
		c.Ctl("destroy", db, job)
		c.Ctl("volume", "rm", "--yes", "mv-a")
		c.Ctl("volume", "rm", "--yes", "mv-b")
	}()
	c.Eventually("the job has finished", cluster.Soon, func() (string, bool) {
		text := c.Ctl("list-units", job)
		return text, strings.Contains(text, "finished")
	})
	c.Must("m1", "sh", "-c", "cd "+volumes+`mv-a && echo x >"$(printf 'caf\351')" && truncate -s 1000G disk && head -c 3000000 /dev/urandom >rows`)
	before := c.Identity("m1", db)

	c.Refused(6, []string{"clusterctl volume move mv-a mv-b m2 --stop"}, "volume", "move", "mv-a", "m2", "--stop")
	c.Refused(6, []string{db + " could not run after a move to m3", "hostname"}, "volume", "move", "mv-a", "mv-b", "m3", "--stop")
	c.Must("m2", "sh", "-c", "mkdir -p "+volumes+".coming.mv-a && mount -t tmpfs -o size=2m small "+volumes+".coming.mv-a")
	c.Refused(1, []string{"m2 has too little space for mv-a"}, "volume", "move", "mv-a", "mv-b", "m2", "--stop")
	c.Must("m2", "umount", volumes+".coming.mv-a")
	if plan := c.Ctl("volume", "move", "mv-a", "mv-b", "m2", "--stop", "--dry-run"); !strings.Contains(plan,
		"Would stop "+db) || strings.Contains(plan, job) {
		t.Errorf("the plan is\n%s", plan)
	}
	if now := c.Identity("m1", db); now != before {
		t.Errorf("%s was restarted for nothing: %s, and before %s", db, now, before)
	}

	if r := c.Try("volume", "move", "mv-a", "mv-b", "m2", "--stop"); r.Code != 0 || strings.Contains(r.Stderr, "warning") {
		t.Fatalf("the move: %v", r)
	}
	if on := c.Active(db)[db].Hostname; on != "m2" {
		t.Errorf("%s is on %s", db, on)
	}
	if got := c.Ctl("exec", db, "sh", "-c", "cat /a/runs /a/caf*; stat -c %s /a/disk"); got != "ran\nx\n1073741824000\n" {
		t.Errorf("the volume has %q", got)
	}
	if list := c.Ctl("volume", "list"); strings.Contains(list, ".coming.mv-") {
		t.Errorf("a partial copy is left:\n%s", list)
	}

	// An archive of the running unit's volume, larger than a request may be, makes a new volume
	// that a unit finds. A cut one changes nothing.
	archive := filepath.Join(t.TempDir(), "b.tar")
	c.Ctl("exec", db, "sh", "-c", "echo old >/b/note; chown 70:71 /b/note; truncate -s 70M /b/disk")
	c.Refused(1, []string{db, "--stop"}, "volume", "export", "mv-b", archive)
	c.Ctl("volume", "export", "mv-b", archive, "--stop")
	c.Ctl("volume", "import", "mv-new", archive, "--machine", "m3")
	c.Ctl("start", c.File("mv-new.container",
		"[Container]\nImage=busybox\nVolume=mv-new:/b\nExec=sleep infinity\n[X-Cluster]\nPrefer=hostname=m1\n"))
	if got := c.Ctl("exec", "mv-new", "sh", "-c", "cat /b/note; stat -c %u:%g /b/note"); got != "old\n70:71\n" {
		t.Errorf("the new volume has %q", got)
	}
	c.Ctl("destroy", "mv-new")
	c.Ctl("volume", "rm", "--yes", "mv-new")
	c.Ctl("exec", db, "sh", "-c", "echo new >/b/note")
	c.Refused(1, []string{db, "--stop"}, "volume", "import", "mv-b", archive, "--replace")
	c.Refused(1, []string{"present data of mv-a"}, "volume", "import", "mv-b", archive, "--replace", "--stop")
	c.Ctl("stop", db)
	c.Refused(1, []string{"incomplete"}, "volume", "import", "mv-b", c.File("cut.tar", "cut"), "--replace")
	c.Ctl("start", db)
	kept := c.Ctl("exec", db, "cat", "/b/note")
	c.Ctl("stop", db)
	c.Ctl("volume", "import", "mv-b", archive, "--replace")
	c.Ctl("start", db)
	if got := c.Ctl("exec", db, "cat", "/b/note"); kept != "new\n" || got != "old\n" {
		t.Errorf("the volume has %q after the failed import, and %q after the good one", kept, got)
	}

	// A move leaves out a volume that has arrived already.
	c.Ctl("stop", db)
	c.Ctl("volume", "move", "mv-b", "m1")
	c.Ctl("volume", "move", "mv-a", "mv-b", "m1")
	c.Ctl("start", db)
	if on := c.Active(db)[db].Hostname; on != "m1" {
		t.Errorf("after the move back, %s is on %s", db, on)
	}
}
