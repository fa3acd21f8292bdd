package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestVolumeSnapshots: volumes go back to a snapshot, alone or with a release. Snapshots move
// with the volume, and go with it.
func TestVolumeSnapshots(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "snapshots", Machines: 2}))
	dir := filepath.Join(t.TempDir(), "shop")
	apply := func(version string) {
		t.Helper()
		text := "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=SIGKILL\nEnvironment=VERSION=" + version +
			"\nVolume=rows:/rows\nVolume=wal:/wal\n[Service]\nSuccessExitStatus=SIGKILL\n[X-Cluster]\nCopies=1\nPrefer=hostname=m1\n"
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "db.container"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		c.ctl("apply", "--yes", dir)
	}
	write := func(word string) { c.ctl("exec", "db", "sh", "-c", "echo "+word+" | tee /rows/f >/wal/f") }
	has := func(want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(c.ctl("exec", "db", "sh", "-c", "echo $VERSION; cat /rows/f /wal/f")), " "); got != want {
			t.Fatalf("the version and the volumes are %q, want %q", got, want)
		}
	}
	snapshot := func() string { return strings.Fields(c.ctl("volume", "snapshot", "rows"))[1] }

	apply("1")
	write("one")
	first := snapshot()
	write("two")
	c.refused(1, []string{"db.service is using it", "--stop"}, "volume", "restore", "rows", "--at", first)
	c.refused(2, []string{"--at needs a time"}, "volume", "restore", "rows", "--at", "soon")
	c.refused(4, []string{"no snapshot at or before"}, "volume", "restore", "rows", "--at", "2001-01-01")
	c.refused(1, []string{"present data of wal"}, "volume", "restore", "rows", "--at", first, "--stop")
	c.ctl("stop", "db")
	c.refused(1, []string{"--leave-out wal"}, "volume", "restore", "rows", "--at", first)
	_, kept, _ := strings.Cut(c.ctl("volume", "restore", "rows", "--at", first, "--leave-out", "wal"), "kept as ")
	c.ctl("start", "db")
	has("1 one two")
	c.ctl("volume", "restore", "rows", "wal", "--at", strings.Fields(kept)[0], "--stop")
	has("1 two two")

	apply("2")
	write("migrated")
	c.refused(2, []string{"Undo all writes to rows, wal", "--yes"}, "rollback", "--set", "shop", "--data")
	has("2 migrated migrated")
	c.ctl("rollback", "--set", "shop", "--data", "--yes")
	has("1 two two")

	c.ctl("volume", "move", "rows", "m2")
	c.eventually("m1 has dropped its copy", time.Minute, func() (string, bool) {
		text, code := c.on("m1", "ls", "/var/lib/nsrun/pool")
		return text, code == 0 && strings.TrimSpace(text) == ""
	})
	second := snapshot()
	if list := c.ctl("volume", "snapshots", "wal"); !strings.Contains(list, first) || !strings.Contains(list, second) || !strings.Contains(list, "daily") {
		t.Errorf("the list lacks %s, %s or a daily snapshot:\n%s", first, second, list)
	}
	c.ctl("volume", "restore", "rows", "wal", "--at", first, "--stop")
	has("1 one one")
	c.ctl("volume", "snapshot", "rows", "--delete", first)
	c.refused(4, []string{"no snapshot " + first}, "volume", "restore", "rows", "--at", first, "--stop")

	c.agreeing("destroy", "db")
	c.agreeing("volume", "rm", "rows", "wal", "--yes")
	for _, machine := range []string{"m1", "m2"} {
		c.eventually("the pool of "+machine+" is empty", time.Minute, func() (string, bool) {
			text := c.must(machine, "ls", "/var/lib/nsrun/pool")
			return text, strings.TrimSpace(text) == ""
		})
	}
}
