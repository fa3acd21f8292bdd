package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestStoredSamplesOfReleases gives today's programs the disk of a machine as each release left
// it. Unlike the other tests of upgrades, it needs no old program. See testdata/releases/make.sh.
func TestStoredSamplesOfReleases(t *testing.T) {
	t.Parallel()
	samples, err := filepath.Glob("testdata/releases/*.tar.gz")
	if err != nil || len(samples) < 2 {
		t.Fatalf("want a sample of each release, found %v, %v", samples, err)
	}
	for _, sample := range samples {
		release := strings.TrimSuffix(filepath.Base(sample), ".tar.gz")
		t.Run(release, func(t *testing.T) {
			takeTurn(t)
			c := ownCluster(t, lab.Options{Name: "sample-" + strings.ReplaceAll(release, ".", "-"), Machines: 1, Bare: true})
			c.startOn(sample)
			c.hasTheSamplesUnits()
			if release != "fdf655c" {
				c.hasTheSamplesVersions()
			}
		})
	}
}

// startOn unpacks a sample on m1, and starts clusterd there. It renews the machine's certificates
// if the sample is older than a year.
func (c *cluster) startOn(sample string) {
	disk, err := os.ReadFile(sample)
	if err != nil {
		c.Fatal(err)
	}
	c.pipe("m1", disk, "tar -C / --numeric-owner --xattrs -xz && cp /bin/busybox /srv/root/bin/")
	c.bring("m1", "clusterd.service", "../cmd/clusterd/clusterd.service")
	c.must("m1", "sh", "-c", "cp clusterd.service "+etcUnits+" && systemctl daemon-reload && systemctl start clusterd")
	c.awaitAlive()
}

// inSample runs a script on m1, in the directory with the sample's own files.
func (c *cluster) inSample(script string) string {
	c.Helper()
	return c.must("m1", "sh", "-ec", "cd /root/sample; "+script)
}

// hasTheSamplesUnits checks what all releases store: units in each state, metadata, a volume and
// a snapshot.
func (c *cluster) hasTheSamplesUnits() {
	c.becomeActive("rack.service", "global.service", "report.timer", "web@?.service", "notes.service")
	c.inSample("sh -e list | diff listed -")
	c.inSample("sh -e list --snapshot snapshot | diff listed -")
	c.inSample("if [ -e settings ]; then sh -e list-settings | diff settings -; fi") // from 0.4 on
	want := c.inSample("cat log; tail -n 1 log")
	c.eventually("the volume has its old lines, and the last one again", soon, func() (string, bool) {
		seen := c.must("m1", "cat", "/var/lib/nsrun/volumes/notes/log")
		return seen, seen == want
	})
}

// hasTheSamplesVersions checks what came after the first release: a backup file, and an earlier
// version with its file and its secret.
func (c *cluster) hasTheSamplesVersions() {
	c.inSample("clusterctl backup --check --passphrase-file phrase backup")
	c.ctl("rollback", "notes")
	c.eventually("after a rollback the container writes its first file and its secret", soon, func() (string, bool) {
		got := c.must("m1", "tail", "-n", "1", "/var/lib/nsrun/volumes/notes/log")
		return got, got == "one swordfish"
	})
}
