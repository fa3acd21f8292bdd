package functional

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/needs"
)

var saveSample = flag.String("save-sample", "", "make TestUpgradeFromTheLatestReleases save the old cluster in this `file` instead of upgrading it")

// imageBusybox is the program in the pushed image. It is several times the size of a sample, which
// therefore has an empty file in its place.
const imageBusybox = "/var/lib/nsrun/images/layers/*/bin/busybox"

// TestStoredSamplesOfClusters gives today's programs the disks of a [guestbook] as a release left
// them. See testdata/releases/README.md.
func TestStoredSamplesOfClusters(t *testing.T) {
	t.Parallel()
	samples, err := filepath.Glob("testdata/releases/*.cluster.tar.xz")
	if err != nil || len(samples) == 0 {
		t.Fatalf("want a sample, found %v, %v", samples, err)
	}
	for _, sample := range samples {
		release := strings.TrimSuffix(filepath.Base(sample), ".cluster.tar.xz")
		t.Run(release, func(t *testing.T) {
			takeTurn(t)
			needs.Program(t, "xz", "xz-utils")
			g := guestbook{ownCluster(t, lab.Options{Name: "disks-" + strings.ReplaceAll(release, ".", "-"), Bare: true})}
			g.startOnDisks(sample)
			g.standbyHas("latest")
			g.becomeActive("book-front.service", "book-store.service")
			g.serves("first")
			g.hasGuests("in the sample", guestsBeforeUpgrade)
			if release != "11b9379f" {
				g.hasFourthFeatures()
			}
			g.releases()
			g.movesAndRestores(guestsBeforeUpgrade)
		})
	}
}

// saveDisks stops the cluster, and writes an archive that has one archive for each machine.
func (g guestbook) saveDisks(sample string) {
	const pack = `systemctl stop book-front || [ $? = 5 ]; systemctl stop book-store || [ $? = 5 ]
		systemctl stop 'clusterd*'
		if mountpoint -q /var/lib/nsrun/pool; then umount /var/lib/nsrun/pool; fi
		truncate --no-create --size 0 ` + imageBusybox + `
		for preallocated in $(find /var/lib/clusterd /var/lib/nsrun -type f -size +8M); do
			cp -a --sparse=always $preallocated /var/lib/sparse; mv /var/lib/sparse $preallocated
		done
		cd /; tar --numeric-owner --sparse --xattrs -c $(ls -d etc/machine-id root/sample var/backups/book var/lib/clusterd* var/lib/private/clusterd* var/lib/nsrun)`
	g.everywhere("systemctl", "stop", "clusterd")
	dir := g.TempDir()
	for _, m := range g.running() {
		var disk, said bytes.Buffer
		if code, err := g.lab.Shell(g.Context(), m, []string{"sh", "-ec", pack}, nil, &disk, &said); err != nil || code != 0 {
			g.Fatalf("pack the disk of %s: exit code %d, %v: %s", m, code, err, &said)
		}
		if err := os.WriteFile(filepath.Join(dir, m+".tar"), disk.Bytes(), 0o644); err != nil {
			g.Fatal(err)
		}
	}
	runHere(g, "tar", "-C", dir, "-I", "xz -9e", "-cf", sample, ".")
}

// startOnDisks undoes saveDisks. All machines are control machines, which renew their own
// certificates even after those have expired.
func (g guestbook) startOnDisks(sample string) {
	dir := g.TempDir()
	runHere(g, "tar", "-C", dir, "-xf", sample)
	for _, m := range g.running() {
		g.bring(m, "disk.tar", filepath.Join(dir, m+".tar"))
		for _, name := range []string{"clusterd.service", "clusterd-names.service", "clusterd-names.socket"} {
			g.bring(m, name, "../cmd/clusterd/"+name)
		}
		g.must(m, "sh", "-ec", `tar -C / --numeric-owner --xattrs --xattrs-include='*' -xf disk.tar
			cp /bin/busybox `+imageBusybox+`; cp clusterd* `+etcUnits+`; systemctl daemon-reload`)
	}
	g.everywhere("systemctl", "start", "--no-block", "clusterd")
	g.awaitAlive()
}
