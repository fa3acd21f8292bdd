package functional

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

var saveSamples = flag.String("save-samples", "", "make the tests of samples save what the programs of this `commit` store")

// storedSample is a file with what a release has stored. See testdata/releases/README.md.
type storedSample struct {
	file   string
	name   string // without the suffix
	suffix string
	// madeBy is the commit of the release that made the cluster.
	madeBy string
	// openedBy is the commit of a later release that has run it since; it may be empty.
	openedBy string
}

const (
	machineSamples = ".tar.gz"
	clusterSamples = ".cluster.tar.xz"
)

func sampleFile(name, suffix string) string { return "testdata/releases/" + name + suffix }

// eachSample runs a subtest for each sample of a kind.
func eachSample(t *testing.T, suffix string, test func(*testing.T, storedSample)) {
	t.Parallel()
	files, err := filepath.Glob(sampleFile("*", suffix))
	if err != nil || len(files) < 2 {
		t.Fatalf("want a sample of each release, found %v, %v", files, err)
	}
	for _, file := range files {
		s := storedSample{file: file, name: strings.TrimSuffix(filepath.Base(file), suffix), suffix: suffix}
		s.madeBy, s.openedBy, _ = strings.Cut(s.name, "-in-")
		if *saveSamples != "" && (s.openedBy != "" || s.madeBy == *saveSamples) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			takeTurn(t)
			test(t, s)
		})
	}
}

// labName is short enough for a lab, and differs between the samples of a kind.
func (s storedSample) labName(test string) string {
	return test + "-" + s.madeBy[:4] + s.openedBy[:min(4, len(s.openedBy))]
}

// reopenedFile is where -save-samples puts the sample after it has been opened.
func (s storedSample) reopenedFile() string { return sampleFile(s.name+"-in-"+*saveSamples, s.suffix) }

// TestStoredSamplesOfReleases gives today's programs the disk of a machine as each release left
// it. Unlike the tests of upgrades, it needs no old program.
func TestStoredSamplesOfReleases(t *testing.T) {
	eachSample(t, machineSamples, func(t *testing.T, s storedSample) {
		c := ownCluster(t, lab.Options{Name: s.labName("sample"), Machines: 1, Bare: true})
		c.unpackMachine(s)
		c.must("m1", "systemctl", "start", "clusterd") // it renews certificates that have expired
		c.awaitAlive()
		c.hasTheSamplesUnits(1)
		if *saveSamples != "" {
			c.saveMachine(s.reopenedFile())
			return
		}
		c.hasTheSamplesVersions(s)
	})
}

// unpackMachine puts a sample on m1, and starts nothing.
func (c *cluster) unpackMachine(s storedSample) {
	c.bring("m1", "disk.tar.gz", s.file)
	c.must("m1", "sh", "-ec", "tar -C / --numeric-owner --xattrs -xzf disk.tar.gz; cp /bin/busybox /srv/root/bin/")
	c.installUnits("m1", "clusterd.service")
}

// installUnits gives a bare machine units of clusterd. Those of a release are beside its programs.
func (c *cluster) installUnits(machine string, names ...string) {
	for _, name := range names {
		file := filepath.Join(bin, name)
		if _, err := os.Stat(file); err != nil {
			file = "../cmd/clusterd/" + name
		}
		c.bring(machine, name, file)
		c.must(machine, "cp", name, etcUnits)
	}
	c.must(machine, "systemctl", "daemon-reload")
}

// saveMachine stops m1's services, and packs the same files as make.sh.
func (c *cluster) saveMachine(file string) {
	c.saveOutput("m1", file, `systemctl stop clusterd notes
		cp /var/lib/nsrun/volumes/notes/log sample/log
		cd /; tar --numeric-owner --sparse --xattrs --exclude=busybox -cz \
			etc/machine-id root/sample srv/root var/lib/clusterd* var/lib/nsrun`)
}

// saveOutput writes what a script prints on a machine into a file of the host.
func (c *cluster) saveOutput(machine, file, script string) {
	var out, said bytes.Buffer
	code, err := c.lab.Shell(c.Context(), machine, []string{"sh", "-ec", script}, nil, &out, &said)
	if err != nil || code != 0 {
		c.Fatalf("pack the disk of %s: exit code %d, %v: %s", machine, code, err, &said)
	}
	c.check(os.WriteFile(file, out.Bytes(), 0o644))
}

// inSample runs a script on m1, in the directory with the sample's own files.
func (c *cluster) inSample(script string) string {
	c.Helper()
	return c.must("m1", "sh", "-ec", "cd /root/sample; "+script)
}

// hasTheSamplesUnits checks what all releases store: units in each state, metadata, a volume and
// a snapshot. Each start of clusterd may have added a line to the volume.
func (c *cluster) hasTheSamplesUnits(starts int) {
	c.becomeActive("rack.service", "global.service", "report.timer", "web@?.service", "notes.service")
	c.inSample("sh -e list | diff listed -")
	c.inSample("sh -e list --snapshot snapshot | diff listed -")
	c.inSample("if [ -e settings ]; then sh -e list-settings | diff settings -; fi")
	old := c.inSample("cat log")
	line := "\n" + c.inSample("tail -n 1 log")
	c.eventually("the volume has its old lines, and the last one again", soon, func() (string, bool) {
		seen := c.must("m1", "cat", "/var/lib/nsrun/volumes/notes/log")
		added := (len(seen) - len(old)) / len(line)
		return seen, added >= 1 && added <= starts && seen == old+strings.Repeat(line, added)
	})
}

// hasTheSamplesVersions checks a backup file, and an earlier version with its file and its secret.
func (c *cluster) hasTheSamplesVersions(s storedSample) {
	if s.madeBy == "fdf655c" { // it has none of them
		return
	}
	c.inSample("clusterctl backup --check --passphrase-file phrase backup")
	c.ctl("rollback", "notes")
	c.eventually("after a rollback the container writes its first file and its secret", soon, func() (string, bool) {
		got := c.must("m1", "tail", "-n", "1", "/var/lib/nsrun/volumes/notes/log")
		return got, got == "one swordfish"
	})
}
