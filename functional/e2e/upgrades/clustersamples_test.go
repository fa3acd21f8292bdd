package upgrades

import (
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// imageBusybox is the program in the pushed image. It is several times the size of a sample, which
// therefore has an empty file in its place.
const imageBusybox = "/var/lib/nsrun/images/layers/*/bin/busybox"

// TestStoredSamplesOfClusters gives today's programs the disks of a [guestbook] as a release left
// them. See testdata/releases/README.md.
func TestStoredSamplesOfClusters(t *testing.T) {
	needs.Program(t, "xz", "xz-utils")
	eachSample(t, clusterSamples, func(t *testing.T, s storedSample) {
		g := guestbook{cluster.Boot(t, lab.Options{Name: s.labName("disks"), Bare: true})}
		g.unpackDisks(s)
		g.Everywhere("systemctl", "start", "--no-block", "clusterd")
		g.AwaitAlive()
		g.servesTheSample(s)
		if *saveSamples != "" {
			g.saveDisks(s.reopenedFile())
			return
		}
		g.releases()
		g.movesAndRestores(guestsBeforeUpgrade)
	})
	if *saveSamples == "" {
		return
	}
	t.Run(*saveSamples, func(t *testing.T) {
		cluster.TakeTurn(t)
		g := guestbook{cluster.Boot(t, lab.Options{Name: "newsample"})}
		g.deploy()
		g.saveDisks(sampleFile(*saveSamples, clusterSamples))
	})
}

// servesTheSample checks all that it can without changing anything.
func (g guestbook) servesTheSample(s storedSample) {
	g.Helper()
	g.standbyHas("latest")
	g.BecomeActive("book-front.service", "book-store.service")
	g.serves("first")
	g.hasGuests("in the sample", guestsBeforeUpgrade)
	switch s.madeBy {
	case "11b9379f": // it has one plain route, and no settings
	case "0a82093c": // it has no route with confirm=always
		g.hasSettings()
	default:
		g.hasSettings()
		g.takesWritesAt(confirmedURL)
	}
}

// saveDisks stops the cluster, and writes an archive that has one archive for each machine.
func (g guestbook) saveDisks(file string) {
	const pack = `systemctl stop book-front || [ $? = 5 ]; systemctl stop book-store || [ $? = 5 ]
		systemctl stop 'clusterd*'
		if mountpoint -q /var/lib/nsrun/pool; then umount /var/lib/nsrun/pool; fi
		truncate --no-create --size 0 ` + imageBusybox + `
		for preallocated in $(find /var/lib/clusterd /var/lib/nsrun -type f -size +8M); do
			cp -a --sparse=always $preallocated /var/lib/sparse; mv /var/lib/sparse $preallocated
		done
		cd /; tar --numeric-owner --sparse --xattrs -c $(ls -d etc/machine-id root/sample var/backups/book var/lib/clusterd* var/lib/private/clusterd* var/lib/nsrun)`
	g.Everywhere("systemctl", "stop", "clusterd")
	dir := g.TempDir()
	for _, m := range g.Running() {
		saveOutput(g.Cluster, m, filepath.Join(dir, m+".tar"), pack)
	}
	cluster.RunHere(g, "tar", "-C", dir, "-I", "xz -9e", "-cf", file, ".")
}

// unpackDisks undoes saveDisks, and starts nothing. All machines are control machines, which renew
// their own certificates even after those have expired.
func (g guestbook) unpackDisks(s storedSample) {
	dir := g.TempDir()
	cluster.RunHere(g, "tar", "-C", dir, "-xf", s.file)
	for _, m := range g.Running() {
		g.Bring(m, "disk.tar", filepath.Join(dir, m+".tar"))
		g.Must(m, "sh", "-ec", `tar -C / --numeric-owner --xattrs --xattrs-include='*' -xf disk.tar
			cp /bin/busybox `+imageBusybox)
		installUnits(g.Cluster, m, "clusterd.service", "clusterd-names.service", "clusterd-names.socket")
	}
}
