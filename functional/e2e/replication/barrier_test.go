package replication

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestMigrationIsNotLostInAFailover: a release waits until the standby has a job's work, and runs the
// job again if the primary is lost before that.
func TestMigrationIsNotLostInAFailover(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "barrier", Machines: 2}))
	apply := func(schema, copies string, flags ...string) []string {
		const base = "[Container]\nImage=busybox\nRunInit=yes\nVolume=rows:/rows\n"
		db := c.File("db.container", base+"Exec=sleep infinity\n"+
			"[X-Cluster]\nPrefer=hostname=m2\nMaxLoss=1min\nCopies="+copies+"\n")
		job := c.File("migrate.container", base+"Exec=sh -c 'echo "+schema+" >/rows/schema'\n[Unit]\nAfter=db.service\n[Service]\nType=oneshot\n")
		return append([]string{"apply", "--yes", "--set", "shop", db, job}, flags...)
	}
	prints := func(want string, command ...string) {
		t.Helper()
		c.Eventually(strings.Join(command, " ")+" prints "+want, cluster.CopyFailover, func() (string, bool) {
			said := c.Try(command...)
			return said.String(), strings.Contains(said.Stdout, want)
		})
	}
	c.Ctl(apply("one", "2")...)
	primary, standby := storage.InSync(c, "rows")
	prints("data      rows keeps no standby: the copy on "+standby+" is deleted", apply("one", "1", "--dry-run")...)

	c.Ctl(apply("two", "2")...)
	c.Must(standby, "nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; add rule inet test in tcp dport 7427 reject with tcp reset")
	c.Ctl(apply("three", "2", "--no-block")...)
	prints(`"syncing": true`, "list-unit-files", "-o", "json", "migrate")
	c.CutPower(primary)
	c.Refused(1, []string{"volume rows has no snapshot", "--allow-no-snapshot"}, apply("four", "2", "--interrupt")...)

	prints("rolled back", "history", "--set", "shop")
	prints("volume rows lost its primary", "history", "--set", "shop", "-o", "wide")
	prints("two", "exec", "db", "cat", "/rows/schema")
	c.Ctl(apply("three", "2")...)
	prints("three", "exec", "db", "cat", "/rows/schema")
}
