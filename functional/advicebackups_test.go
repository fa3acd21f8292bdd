package functional

import (
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceForBackups has the cases of cmd/clusterctl/testdata/advice in which a volume's backup fails.
func TestAdviceForBackups(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "advice-backups", Machines: 2, Config: quickLeases})).with("", "m1")
	const (
		secret  = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
		db      = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=rows:/rows\n[X-Cluster]\nPrefer=hostname=m2\nUpdateSettle=0\nCopies=1\n"
		backUp  = "restic backup -q --host clusterd --tag rows rows "
		history = `history=$(restic snapshots --json | grep -o 'history=[^"]*' | tail -n 1); `
	)
	beside := func(script string) {
		c.must("m2", "sh", "-ec", `set -a; eval "$0"; cd $(mktemp -d); mkdir rows; echo theirs >rows/sum; `+script, secret)
	}
	fails := func() { c.refused(1, nil, "volume", "backup", "rows") }
	c.setSecret("backup", secret)
	c.ctl("start", c.file("db.container", db+"Backup=yearly\nBackupKeep=daily=1\n"))
	c.ctl("exec", "db", "sh", "-c", "echo ours >/rows/sum")
	c.ctl("volume", "backup", "rows")

	beside("mv /var/backups/repo/keys/* /root/")
	fails()
	c.adviceShows("has not been backed up since", "clusterctl volume backup rows", "password")
	beside("mv /root/[0-9a-f]* /var/backups/repo/keys/")
	c.ctl("volume", "backup", "rows")

	beside(history + backUp + "--tag $history --tag cluster=other.1")
	fails()
	c.adviceEnds("is from another cluster", "clusterctl volume backup rows --take-over")

	const anotherVolume = `cluster=$(restic snapshots --json | grep -o 'cluster=[^"]*' | tail -n 1); ` + backUp + "--tag $cluster --tag history=other$$"
	beside(anotherVolume)
	fails()
	c.adviceEnds("backups of another volume", "clusterctl volume backup rows --supersede")
	beside(anotherVolume)
	fails()
	c.adviceEnds("backups of another volume", "clusterctl volume restore rows --from-backup --replace --stop")
	if got := c.ctl("exec", "db", "cat", "/rows/sum"); got != "theirs\n" {
		t.Errorf("after the restore, the volume has %q", got)
	}

	beside(history + "for day in 1 2; do " + backUp + `--tag $history --time "2020-01-0$day 00:00:00"; done; chattr +i /var/backups/repo/snapshots/*`)
	c.ctl("volume", "backup", "rows")
	c.awaitAdvice("keeps its old backups", "clusterctl volume backup rows")
	beside("chattr -i /var/backups/repo/snapshots/*")
	c.adviceEnds("keeps its old backups", "clusterctl volume backup rows")

	c.ctl("start", "--replace", "--unprotect=rows", c.file("db.container", db))
	c.cutPower("m2")
	c.awaitState("m2", "dead")
	c.ctl("machine", "remove", "--yes", "m2")
	c.adviceShows("rows has no primary", "clusterctl restore --help", "Backup=")
}
