package backups

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceForBackups has the cases of cmd/clusterctl/testdata/advice in which a volume's backup fails.
func TestAdviceForBackups(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "advice-backups", Machines: 2,
		Config: cluster.QuickLeases})).With("", "m1")
	const (
		secret = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
		db     = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=rows:/rows\n[X-Cluster]\n" +
			"Prefer=hostname=m2\nUpdateSettle=0\nCopies=1\n"
		backUp  = "restic backup -q --host clusterd --tag rows rows "
		history = `history=$(restic snapshots --json | grep -o 'history=[^"]*' | tail -n 1); `
	)
	beside := func(script string) {
		c.Must("m2", "sh", "-ec", `set -a; eval "$0"; cd $(mktemp -d); mkdir rows; echo theirs >rows/sum; `+script, secret)
	}
	fails := func() { c.Refused(1, nil, "volume", "backup", "rows") }
	c.SetSecret("backup", secret)
	c.Ctl("start", c.File("db.container", db+"Backup=yearly\nBackupKeep=daily=1\n"))
	c.Ctl("exec", "db", "sh", "-c", "echo ours >/rows/sum")
	c.Ctl("volume", "backup", "rows")

	beside("mv /var/backups/repo/keys/* /root/")
	fails()
	diagnosis.AdviceShows(c, "has not been backed up since", "clusterctl volume backup rows", "password")
	beside("mv /root/[0-9a-f]* /var/backups/repo/keys/")
	c.Ctl("volume", "backup", "rows")

	beside(history + backUp + "--tag $history --tag cluster=other.1")
	fails()
	diagnosis.AdviceEnds(c, "is from another cluster", "clusterctl volume backup rows --take-over")

	const anotherVolume = `cluster=$(restic snapshots --json | grep -o 'cluster=[^"]*' | tail -n 1); ` + backUp + "--tag $cluster --tag history=other$$"
	beside(anotherVolume)
	fails()
	diagnosis.AdviceEnds(c, "backups of another volume", "clusterctl volume backup rows --supersede")
	beside(anotherVolume)
	fails()
	diagnosis.AdviceEnds(c, "backups of another volume", "clusterctl volume restore rows --from-backup --replace --stop")
	if got := c.Ctl("exec", "db", "cat", "/rows/sum"); got != "theirs\n" {
		t.Errorf("after the restore, the volume has %q", got)
	}

	beside(history + "for day in 1 2; do " + backUp + `--tag $history --time "2020-01-0$day 00:00:00"; done; chattr +i /var/backups/repo/snapshots/*`)
	c.Ctl("volume", "backup", "rows")
	diagnosis.AwaitAdvice(c, "keeps its old backups", "clusterctl volume backup rows")
	beside("chattr -i /var/backups/repo/snapshots/*")
	diagnosis.AdviceEnds(c, "keeps its old backups", "clusterctl volume backup rows")

	c.Ctl("start", "--replace", "--unprotect=rows", c.File("db.container", db))
	c.CutPower("m2")
	c.AwaitState("m2", "dead")
	c.Ctl("machine", "remove", "--yes", "m2")
	diagnosis.AdviceShows(c, "rows has no primary", "clusterctl restore --help", "Backup=")
}
