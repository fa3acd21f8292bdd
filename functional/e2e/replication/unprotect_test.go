package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

const ledgerProject = `-- ledger/compose.yaml --
services:
  db:
    image: busybox
    network_mode: none
    init: true
    command: sh -c 'trap "echo closed >/data/state; exit" TERM; echo ${VERSION:-1} >/data/state; sleep infinity & wait'
    volumes: ["data:/data"]
    x-cluster: {Copies: "${COPIES:-1}", MaxLoss: 1min, Backup: yearly, UpdateSettle: 1s}
volumes:
  data:
-- ledger/second.env --
COPIES=2
VERSION=2
`

// TestStandbyOutlastsAccidentsAndDownMakesALastBackup: neither a missing env file nor
// a rollback deletes the standby. The backup of down -v has what the program wrote when it stopped.
func TestStandbyOutlastsAccidentsAndDownMakesALastBackup(t *testing.T) {
	cluster.TakeTurn(t)
	b := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "unprotect", Machines: 2})}
	b.UseRepository(storage.ServeSFTP(b.Cluster, "m1"))
	dir := console.Unpack(b.Cluster, ledgerProject) + "/ledger"
	compose := func(args ...string) []string {
		return append([]string{"compose", "-f", dir + "/compose.yaml"}, args...)
	}
	bothHave := func(state string) {
		t.Helper()
		for _, machine := range []string{"m1", "m2"} {
			b.Eventually(machine+" has the state "+state, 3*time.Minute, func() (string, bool) {
				out, _ := b.On(machine, "sh", "-c", "find /var/lib/nsrun/pool -name state -exec cat {} +")
				return out, strings.Contains("\n"+out, "\n"+state+"\n")
			})
		}
	}
	b.Ctl(compose("up", "-d")...)
	b.Ctl(compose("--env-file", dir+"/second.env", "up", "-d")...)
	bothHave("2")

	b.Refused(5, []string{"ends a standby of ledger_data", "--unprotect=ledger_data"}, compose("up", "-d")...)
	b.Ctl("rollback", "--set", "ledger")
	if got := strings.TrimSpace(b.Ctl("exec", "ledger-db", "cat", "/data/state")); got != "1" {
		t.Errorf("version %s runs after the rollback", got)
	}
	b.Ctl("exec", "ledger-db", "sh", "-c", "echo after-rollback >/data/state")
	bothHave("after-rollback")

	b.Refused(5, []string{"ends the backups of ledger_data", "with its standby"}, compose("down", "-v")...)
	b.Active("ledger-db.service")
	b.Ctl(compose("down", "-v", "--unprotect=ledger_data")...)
	if list := b.Ctl("volume", "list"); strings.Contains(list, "ledger_data") {
		t.Errorf("the volume is left:\n%s", list)
	}
	if got := b.Restic("restic dump --tag ledger_data latest /ledger_data/state"); strings.TrimSpace(got) != "closed" {
		t.Errorf("the last backup has the state %q", got)
	}
}
