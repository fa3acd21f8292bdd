package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDataIsNeverLeftInSilence follows a database through a rename, a second unit that names its
// volume, a version that fits no machine, and the removal of its machine.
func TestDataIsNeverLeftInSilence(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "silence", Machines: 4}))
	dir := filepath.Join(t.TempDir(), "shop")
	write := func(name, text string) {
		t.Helper()
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const database = "[Container]\nImage=busybox\nVolume=books:/data\nExec=sh -c 'trap exit TERM; sleep infinity & wait'\n[X-Cluster]\nUpdateSettle=1\n"
	const onM4 = "[X-Cluster]\nPrefer=hostname=m4\n"
	write("db.container", database+onM4)
	write("files.service", cluster.Sleeper("StateDirectory=uploads\n")+onM4)
	c.Ctl("apply", "--yes", dir)
	c.Ctl("exec", "db", "sh", "-c", "echo order 1 >/data/rows")

	if err := os.Remove(filepath.Join(dir, "db.container")); err != nil {
		t.Fatal(err)
	}
	write("pg.container", database)
	write("dump.container", database)
	c.Ctl("apply", "--yes", dir)
	for _, name := range []string{"pg", "dump"} {
		if got := c.Ctl("exec", name, "cat", "/data/rows"); strings.TrimSpace(got) != "order 1" {
			t.Errorf("%s sees the rows %q", name, got)
		}
	}

	before := c.Identity("m4", "pg.service")
	write("pg.container", database+"MachineMetadata=disk=nvme\n")
	c.Refused(9, []string{"can't be placed", "lacks disk=nvme", "the previous version was restored"}, "apply", "--yes", dir)
	if now := c.Identity("m4", "pg.service"); now != before {
		t.Errorf("a version that fits no machine has restarted pg: %s, before %s", now, before)
	}

	c.Refused(1, []string{"m4 is alive"}, "machine", "remove", "--dry-run", "m4")
	if err := c.Lab.Kill("m4"); err != nil {
		t.Fatal(err)
	}
	shows := func(words ...string) {
		t.Helper()
		c.Eventually("status shows "+strings.Join(words, ", "), cluster.Failover, func() (string, bool) {
			text := c.Try("status").Stdout
			for _, w := range words {
				if !strings.Contains(text, w) {
					return text, false
				}
			}
			return text, true
		})
	}
	shows("its data (/var/lib/uploads) is on m4")
	plan := c.Ctl("machine", "remove", "--dry-run", "m4")
	if !strings.Contains(plan, "would be lost") || !strings.Contains(plan, "volume promote books") {
		t.Errorf("the dry run says:\n%s", plan)
	}
	c.Ctl("machine", "remove", "--yes", "m4")
	shows("waits for its data", "volume books", "was lost when m4 was removed")
	diagnosis.AdviceEnds(c, "directory /var/lib/uploads was lost", "clusterctl volume promote /var/lib/uploads")
	c.Ctl("volume", "promote", "--yes", "books")
	if on := c.BecomeActive("pg.service", "dump.service"); on["pg.service"].Machine != on["dump.service"].Machine {
		t.Errorf("the units of one volume are on two machines: %v", on)
	}
	c.Refused(4, []string{"nothing to acknowledge about /var/lib/uploads;"}, "volume", "acknowledge", "/var/lib/uploads/")
	c.Refused(4, []string{"nothing to acknowledge about other"}, "volume", "acknowledge", "other")
	if left := c.Ctl("volume", "problems"); left != "" {
		t.Errorf("problems that were given up are still listed:\n%s", left)
	}
}
