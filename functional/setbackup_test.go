package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestRepositoryHasOneBackupOfASet: the backup after a move covers the set, a dead primary blocks no other
// volume's backup, and a restore passes over that incomplete one.
func TestRepositoryHasOneBackupOfASet(t *testing.T) {
	takeTurn(t)
	b := backedUp{ownCluster(t, lab.Options{Name: "setbackup", Machines: 2})}
	b.useRepository(b.serveSFTP("m1"))
	dir := b.unpack("-- blog/db.container --\n" + backedUpUnit("Volume=db:/data", "Prefer=hostname=m1") +
		"-- blog/html.container --\n" + backedUpUnit("Volume=html:/data", "Prefer=hostname=m1"))
	b.in(dir, "apply", "--yes", "blog")
	b.must("m1", "btrfs", "subvolume", "create", "/var/lib/nsrun/volumes/html/nested")
	r := b.try("volume", "backup", "db", "html")
	if strings.Count(r.stdout, "backed up as") != 2 || !strings.Contains(r.stderr, "of html lacks the subvolume") {
		t.Fatalf("want one backup of each, and a warning: %v", r)
	}
	made := strings.Count(b.journal("m1", "clusterd-copies.service"), "backup made")

	b.writeBlog("moved")
	b.ctl("volume", "move", "db", "m2")
	b.awaitLog("m2", "backup made", 1)
	b.awaitLog("m1", "backup made", made+1)

	b.ctl("exec", "html", "sh", "-c", "echo alone >/data/sum")
	b.cutPower("m2")
	if r := b.try("volume", "backup", "html"); r.code != 0 || !strings.Contains(r.stderr, "it lacks db") {
		t.Errorf("want a backup with a warning: %v", r)
	}
	b.awaitState("m2", "dead")
	r = b.try("restore", "--set", "blog", "--yes")
	for _, warning := range []string{"html has a later backup", "of html lacks files"} {
		if r.code != 0 || !strings.Contains(r.stderr, warning) {
			t.Fatalf("want a restore that says %q: %v", warning, r)
		}
	}
	b.blogHas("moved")
}

// TestRepositoryOfASetBesideAnOldOrCutOffPrimary backs a set up and restores it while the primary of db has
// the last release, and again while it is partitioned.
func TestRepositoryOfASetBesideAnOldOrCutOffPrimary(t *testing.T) {
	takeTurn(t)
	b := backedUp{ownCluster(t, lab.Options{Name: "setmixed", Machines: 2, Bin: builtRelease(t, lastRelease)})}
	b.useRepository(b.serveSFTP("m1"))
	dir := b.unpack("-- blog/db.container --\n" + backedUpUnit("Volume=db:/data", "Prefer=hostname=m2") +
		"-- blog/html.container --\n" + backedUpUnit("Volume=html:/data", "Prefer=hostname=m1"))
	b.in(dir, "apply", "--yes", "blog")
	b.upgrade("m1")
	b.writeBlog("mixed")
	b.ctl("volume", "backup", "--all")
	b.writeBlog("discarded")
	b.ctl("restore", "--set", "blog", "--yes")
	b.blogHas("mixed")
	b.warns("leaves out html of the same application", "volume", "restore", "db", "--from-backup", "--replace", "--stop")

	b.upgrade("m2")
	b.writeBlog("whole")
	b.ctl("volume", "backup", "--all")
	b.writeBlog("partial")
	b.check(b.lab.Partition("m2"))
	b.warns("it lacks db", "volume", "backup", "html")
	b.awaitState("m2", "dead")
	b.warns("html has a later backup", "restore", "--set", "blog", "--yes")
	b.blogHas("whole")
	b.check(b.lab.Heal())
	b.awaitAlive()
	b.becomeActive("db.service", "html.service")
	b.blogHas("whole")

	b.addsBackupBesideASilentRepository()
}

// addsBackupBesideASilentRepository expects the short wait for a unit that was running on an empty volume.
func (b backedUp) addsBackupBesideASilentRepository() {
	b.pipe("m1", []byte("Host silent\nProxyCommand sleep 600\n"), "cat >>/root/.ssh/config")
	b.setSecret("silent", "RESTIC_REPOSITORY=sftp:silent:/repo\nRESTIC_PASSWORD=horse\n")
	const idle = "-- idle/idle.container --\n[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n" +
		"Volume=idle:/data\n[X-Cluster]\nMachineMetadata=hostname=m1\n"
	b.in(b.unpack(idle), "apply", "--yes", "idle")
	dir := b.unpack(idle + "Backup=yearly\nBackupSecret=silent\n")
	b.ctl("apply", "--yes", dir+"/idle")
}

// warns runs a command that must succeed with a warning.
func (b backedUp) warns(warning string, args ...string) {
	b.Helper()
	r := b.try(args...)
	b.Log(r)
	if r.code != 0 || !strings.Contains(r.stderr, warning) {
		b.Errorf("%q: want success, and the warning %q", args, warning)
	}
}

func (b backedUp) writeBlog(text string) {
	b.Helper()
	for _, name := range []string{"db", "html"} {
		b.ctl("exec", name, "sh", "-c", "echo "+text+" >/data/sum")
	}
}

func (b backedUp) blogHas(text string) {
	b.Helper()
	for _, name := range []string{"db", "html"} {
		if got := b.ctl("exec", name, "cat", "/data/sum"); got != text+"\n" {
			b.Errorf("%s has %q, want %q", name, got, text)
		}
	}
}
