package backups

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRepositoryHasOneBackupOfASet: the backup after a move covers the set, a dead primary blocks no other
// volume's backup, and a restore passes over that incomplete one.
func TestRepositoryHasOneBackupOfASet(t *testing.T) {
	cluster.TakeTurn(t)
	b := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "setbackup", Machines: 2})}
	b.UseRepository(storage.ServeSFTP(b.Cluster, "m1"))
	dir := console.Unpack(b.Cluster, "-- blog/db.container --\n"+storage.BackedUpUnit("Volume=db:/data", "Prefer=hostname=m1")+
		"-- blog/html.container --\n"+storage.BackedUpUnit("Volume=html:/data", "Prefer=hostname=m1"))
	b.In(dir, "apply", "--yes", "blog")
	b.Must("m1", "btrfs", "subvolume", "create", "/var/lib/nsrun/volumes/html/nested")
	r := b.Try("volume", "backup", "db", "html")
	if strings.Count(r.Stdout, "backed up as") != 2 || !strings.Contains(r.Stderr, "of html lacks the subvolume") {
		t.Fatalf("want one backup of each, and a warning: %v", r)
	}
	made := strings.Count(b.Journal("m1", "clusterd-copies.service"), "backup made")

	writeBlog(b, "moved")
	b.Ctl("volume", "move", "db", "m2")
	awaitLog(b, "m2", "backup made", 1)
	awaitLog(b, "m1", "backup made", made+1)

	b.Ctl("exec", "html", "sh", "-c", "echo alone >/data/sum")
	b.CutPower("m2")
	if r := b.Try("volume", "backup", "html"); r.Code != 0 || !strings.Contains(r.Stderr, "it lacks db") {
		t.Errorf("want a backup with a warning: %v", r)
	}
	b.AwaitState("m2", "dead")
	r = b.Try("restore", "--set", "blog", "--yes")
	for _, warning := range []string{"html has a later backup", "of html lacks files"} {
		if r.Code != 0 || !strings.Contains(r.Stderr, warning) {
			t.Fatalf("want a restore that says %q: %v", warning, r)
		}
	}
	blogHas(b, "moved")
}

// TestRepositoryOfASetBesideAnOldOrCutOffPrimary backs a set up and restores it while the primary of db has
// the last release, and again while it is partitioned.
func TestRepositoryOfASetBesideAnOldOrCutOffPrimary(t *testing.T) {
	cluster.TakeTurn(t)
	b := storage.BackedUp{Cluster: cluster.Boot(t,
		lab.Options{Name: "setmixed", Machines: 2, Bin: packaging.BuiltRelease(t, packaging.LastRelease)})}
	b.UseRepository(storage.ServeSFTP(b.Cluster, "m1"))
	dir := console.Unpack(b.Cluster, "-- blog/db.container --\n"+storage.BackedUpUnit("Volume=db:/data", "Prefer=hostname=m2")+
		"-- blog/html.container --\n"+storage.BackedUpUnit("Volume=html:/data", "Prefer=hostname=m1"))
	b.In(dir, "apply", "--yes", "blog")
	packaging.Upgrade(b.Cluster, "m1")
	writeBlog(b, "mixed")
	b.Ctl("volume", "backup", "--all")
	writeBlog(b, "discarded")
	b.Ctl("restore", "--set", "blog", "--yes")
	blogHas(b, "mixed")
	warns(b, "leaves out html of the same application", "volume", "restore", "db", "--from-backup", "--replace", "--stop")

	packaging.Upgrade(b.Cluster, "m2")
	writeBlog(b, "whole")
	b.Ctl("volume", "backup", "--all")
	writeBlog(b, "partial")
	b.Check(b.Lab.Partition("m2"))
	warns(b, "it lacks db", "volume", "backup", "html")
	b.AwaitState("m2", "dead")
	warns(b, "html has a later backup", "restore", "--set", "blog", "--yes")
	blogHas(b, "whole")
	b.Check(b.Lab.Heal())
	b.AwaitAlive()
	b.BecomeActive("db.service", "html.service")
	blogHas(b, "whole")

	addsBackupBesideASilentRepository(b)
}

// addsBackupBesideASilentRepository expects the short wait for a unit that was running on an empty volume.
func addsBackupBesideASilentRepository(b storage.BackedUp) {
	b.Pipe("m1", []byte("Host silent\nProxyCommand sleep 600\n"), "cat >>/root/.ssh/config")
	b.SetSecret("silent", "RESTIC_REPOSITORY=sftp:silent:/repo\nRESTIC_PASSWORD=horse\n")
	const idle = "-- idle/idle.container --\n[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n" +
		"Volume=idle:/data\n[X-Cluster]\nMachineMetadata=hostname=m1\n"
	b.In(console.Unpack(b.Cluster, idle), "apply", "--yes", "idle")
	dir := console.Unpack(b.Cluster, idle+"Backup=yearly\nBackupSecret=silent\n")
	b.Ctl("apply", "--yes", dir+"/idle")
}

// warns runs a command that must succeed with a warning.
func warns(b storage.BackedUp, warning string, args ...string) {
	b.Helper()
	r := b.Try(args...)
	b.Log(r)
	if r.Code != 0 || !strings.Contains(r.Stderr, warning) {
		b.Errorf("%q: want success, and the warning %q", args, warning)
	}
}

func writeBlog(b storage.BackedUp, text string) {
	b.Helper()
	for _, name := range []string{"db", "html"} {
		b.Ctl("exec", name, "sh", "-c", "echo "+text+" >/data/sum")
	}
}

func blogHas(b storage.BackedUp, text string) {
	b.Helper()
	for _, name := range []string{"db", "html"} {
		if got := b.Ctl("exec", name, "cat", "/data/sum"); got != text+"\n" {
			b.Errorf("%s has %q, want %q", name, got, text)
		}
	}
}
