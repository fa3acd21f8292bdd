package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestVolumeSnapshots: volumes go back to a snapshot, alone or with a release. Snapshots move
// with the volume, and go with it.
func TestVolumeSnapshots(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "snapshots", Machines: 2}))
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
		c.Ctl("apply", "--yes", dir)
	}
	write := func(word string) { c.Ctl("exec", "db", "sh", "-c", "echo "+word+" | tee /rows/f >/wal/f") }
	has := func(want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(c.Ctl("exec", "db", "sh", "-c", "echo $VERSION; cat /rows/f /wal/f")), " "); got != want {
			t.Fatalf("the version and the volumes are %q, want %q", got, want)
		}
	}
	snapshot := func() string { return strings.Fields(c.Ctl("volume", "snapshot", "rows"))[1] }

	apply("1")
	write("one")
	first := snapshot()
	write("two")
	c.Refused(1, []string{"db.service is using it", "--stop"}, "volume", "restore", "rows", "--at", first)
	c.Refused(2, []string{"--at needs a time"}, "volume", "restore", "rows", "--at", "soon")
	c.Refused(4, []string{"no snapshot at or before"}, "volume", "restore", "rows", "--at", "2001-01-01")
	c.Refused(1, []string{"present data of wal"}, "volume", "restore", "rows", "--at", first, "--stop")
	c.Ctl("stop", "db")
	c.Refused(1, []string{"--leave-out wal"}, "volume", "restore", "rows", "--at", first)
	_, kept, _ := strings.Cut(c.Ctl("volume", "restore", "rows", "--at", first, "--leave-out", "wal"), "kept as ")
	c.Ctl("start", "db")
	has("1 one two")
	c.Ctl("volume", "restore", "rows", "wal", "--at", strings.Fields(kept)[0], "--stop")
	has("1 two two")

	apply("2")
	write("migrated")
	c.Refused(2, []string{"Undo all writes to rows, wal", "--yes"}, "rollback", "--set", "shop", "--data")
	has("2 migrated migrated")
	c.Ctl("rollback", "--set", "shop", "--data", "--yes")
	has("1 two two")

	c.Ctl("volume", "move", "rows", "m2")
	c.Eventually("m1 has dropped its copy", time.Minute, func() (string, bool) {
		text, code := c.On("m1", "ls", "/var/lib/nsrun/pool")
		return text, code == 0 && strings.TrimSpace(text) == ""
	})
	second := snapshot()
	if list := c.Ctl("volume", "snapshots", "wal"); !strings.Contains(list, first) || !strings.Contains(list, second) || !strings.Contains(list, "daily") {
		t.Errorf("the list lacks %s, %s or a daily snapshot:\n%s", first, second, list)
	}
	c.Ctl("volume", "restore", "rows", "wal", "--at", first, "--stop")
	has("1 one one")
	c.Ctl("volume", "snapshot", "rows", "--delete", first)
	c.Refused(4, []string{"no snapshot " + first}, "volume", "restore", "rows", "--at", first, "--stop")

	c.Agreeing("destroy", "db")
	c.Agreeing("volume", "rm", "rows", "wal", "--yes")
	for _, machine := range []string{"m1", "m2"} {
		c.Eventually("the pool of "+machine+" is empty", time.Minute, func() (string, bool) {
			text := c.Must(machine, "ls", "/var/lib/nsrun/pool")
			return text, strings.TrimSpace(text) == ""
		})
	}
}
