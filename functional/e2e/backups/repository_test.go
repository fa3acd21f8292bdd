package backups

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// awaitLog waits until a machine's service has logged a text so often.
func awaitLog(b storage.BackedUp, machine, text string, times int) {
	b.Helper()
	b.Eventually(machine+" logs: "+text, 3*time.Minute, func() (string, bool) {
		log := b.Journal(machine, "clusterd-copies.service")
		return log, strings.Count(log, text) >= times
	})
}

// deploy has both machines make their first backups at once.
func deploy(b storage.BackedUp) {
	b.Helper()
	b.Ctl("start", b.File("books.container",
		storage.BackedUpUnit("Volume=books:/data\nVolume=late:/late", "MachineMetadata=hostname=m1")),
		b.File("posts.container", storage.BackedUpUnit("Volume=posts:/data",
			"MachineMetadata=hostname=m2\nBackupKeep=monthly=2")))
	for _, m := range b.Running() {
		awaitLog(b, m, "backup made", 1)
		if log := b.Journal(m, "clusterd-copies.service"); strings.Contains(log, "backup failed") {
			b.Errorf("on %s: %s", m, log)
		}
	}
	if keys := b.Restic("restic list keys -q --no-lock"); len(strings.Fields(keys)) != 1 {
		b.Fatalf("the repository was not created once; its keys are %s", keys)
	}
}

// expires adds old backups, of which BackupKeep= may delete only one.
func expires(b storage.BackedUp) {
	b.Helper()
	const list = "restic snapshots --json --no-lock --tag posts"
	own := regexp.MustCompile(`history=[\w-]+`).FindString(b.Restic(list))
	b.Restic(`old() { echo $1 | restic backup -q --stdin --host clusterd --time "$1 12:00:00" --tag posts,$2; }
		old 2020-01-01 history=OTHER; old 2020-02-01 ` + own + `; old 2020-03-01 ` + own)
	b.Ctl("volume", "backup", "posts")
	awaitLog(b, "m2", "old backups deleted", 1)
	left := b.Restic(list)
	if strings.Count(left, "short_id") != 4 || strings.Contains(left, "2020-02-01") {
		b.Errorf("want all but the backup of 2020-02-01: %s", left)
	}
}

func restores(b storage.BackedUp) {
	b.Helper()
	b.Ctl("exec", "posts", "sh", "-c", "echo mistake >/data/sum")
	b.Ctl("volume", "restore", "posts", "--from-backup", "--replace", "--stop")
	if got := b.Ctl("exec", "posts", "cat", "/data/sum"); got != "42\n" {
		b.Errorf("the restored volume has %q", got)
	}
}

// missesRepository expects that the repository has just vanished.
func missesRepository(b storage.BackedUp) {
	b.Helper()
	b.Refused(1, []string{"its location has none"}, "volume", "backup", "posts")
	diagnosis.AdviceEnds(b.Cluster, "earlier backups is not there", "clusterctl volume backup posts --new-repository")
}

// TestMachinesShareARepository uses a real sshd.
func TestMachinesShareARepository(t *testing.T) {
	cluster.TakeTurn(t)
	b := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "repository", Machines: 2})}
	b.UseRepository(storage.ServeSFTP(b.Cluster, "m1"))
	deploy(b)
	b.Ctl("exec", "books", "sh", "-c", "echo 1 >/late/sum")
	awaitLog(b, "m1", "backup made", 2)
	b.Restic("restic dump --no-lock --tag late latest /late/sum")
	expires(b)
	restores(b)
	b.Must("m1", "mv", "/var/backups/repo", "/var/backups/away")
	missesRepository(b)
}
