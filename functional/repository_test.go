package functional

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// backedUp is a cluster of two machines, each with a unit that is backed up to one repository.
type backedUp struct{ *cluster }

func backedUpUnit(volumes, keys string) string {
	return "[Container]\nImage=busybox\nExec=sh -c 'test -e /data/sum || echo 42 >/data/sum; exec sleep infinity'\nStopSignal=KILL\n" +
		volumes + "\n[X-Cluster]\nBackup=yearly\n" + keys + "\n"
}

// restic runs a script on m1, with the variables of the repository.
func (b backedUp) restic(script string) string {
	b.Helper()
	return b.must("m1", "sh", "-ec", "set -a; . /root/backup.env; RESTIC_CACHE_DIR=/var/cache/restic; "+script)
}

func (b backedUp) useRepository(secret string) {
	b.Helper()
	b.pipe("m1", []byte(secret), "cat >/root/backup.env")
	b.ctl("secret", "set", "backup", b.file("backup.env", secret))
}

// awaitLog waits until a machine's service has logged a text so often.
func (b backedUp) awaitLog(machine, text string, times int) {
	b.Helper()
	b.eventually(machine+" logs: "+text, 3*time.Minute, func() (string, bool) {
		log := b.journal(machine, "clusterd-copies.service")
		return log, strings.Count(log, text) >= times
	})
}

// deploy has both machines make their first backups at once.
func (b backedUp) deploy() {
	b.Helper()
	b.ctl("start", b.file("books.container", backedUpUnit("Volume=books:/data\nVolume=late:/late", "MachineMetadata=hostname=m1")),
		b.file("posts.container", backedUpUnit("Volume=posts:/data", "MachineMetadata=hostname=m2\nBackupKeep=monthly=2")))
	for _, m := range b.running() {
		b.awaitLog(m, "backup made", 1)
		if log := b.journal(m, "clusterd-copies.service"); strings.Contains(log, "backup failed") {
			b.Errorf("on %s: %s", m, log)
		}
	}
	if keys := b.restic("restic list keys -q --no-lock"); len(strings.Fields(keys)) != 1 {
		b.Fatalf("the repository was not created once; its keys are %s", keys)
	}
}

// expires adds old backups, of which BackupKeep= may delete only one.
func (b backedUp) expires() {
	b.Helper()
	const list = "restic snapshots --json --no-lock --tag posts"
	own := regexp.MustCompile(`history=[\w-]+`).FindString(b.restic(list))
	b.restic(`old() { echo $1 | restic backup -q --stdin --host clusterd --time "$1 12:00:00" --tag posts,$2; }
		old 2020-01-01 history=OTHER; old 2020-02-01 ` + own + `; old 2020-03-01 ` + own)
	b.ctl("volume", "backup", "posts")
	b.awaitLog("m2", "old backups deleted", 1)
	left := b.restic(list)
	if strings.Count(left, "short_id") != 4 || strings.Contains(left, "2020-02-01") {
		b.Errorf("want all but the backup of 2020-02-01: %s", left)
	}
}

func (b backedUp) restores() {
	b.Helper()
	b.ctl("exec", "posts", "sh", "-c", "echo mistake >/data/sum")
	b.ctl("volume", "restore", "posts", "--from-backup", "--replace", "--stop")
	if got := b.ctl("exec", "posts", "cat", "/data/sum"); got != "42\n" {
		b.Errorf("the restored volume has %q", got)
	}
}

// missesRepository expects that the repository has just vanished.
func (b backedUp) missesRepository() {
	b.Helper()
	b.refused(1, []string{"its location has none"}, "volume", "backup", "posts")
	b.adviceEnds("earlier backups is not there", "clusterctl volume backup posts --new-repository")
}

// TestMachinesShareARepository uses a real sshd.
func TestMachinesShareARepository(t *testing.T) {
	takeTurn(t)
	b := backedUp{ownCluster(t, lab.Options{Name: "repository", Machines: 2})}
	b.useRepository(b.serveSFTP("m1"))
	b.deploy()
	b.ctl("exec", "books", "sh", "-c", "echo 1 >/late/sum")
	b.awaitLog("m1", "backup made", 2)
	b.restic("restic dump --no-lock --tag late latest /late/sum")
	b.expires()
	b.restores()
	b.must("m1", "mv", "/var/backups/repo", "/var/backups/away")
	b.missesRepository()
}
