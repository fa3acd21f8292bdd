package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestRepositoryHasOneBackupOfASet: the backup after a move covers the set, a dead holder blocks no other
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

	for _, name := range []string{"db", "html"} {
		b.ctl("exec", name, "sh", "-c", "echo moved >/data/sum")
	}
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
	for _, name := range []string{"db", "html"} {
		if got := b.ctl("exec", name, "cat", "/data/sum"); got != "moved\n" {
			t.Errorf("%s has %q", name, got)
		}
	}
}
