package upgrades

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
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

func sampleFile(name, suffix string) string { return "functional/testdata/releases/" + name + suffix }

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
			cluster.TakeTurn(t)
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
		c := cluster.Boot(t, lab.Options{Name: s.labName("sample"), Machines: 1, Bare: true})
		unpackMachine(c, s)
		c.Must("m1", "systemctl", "start", "clusterd") // it renews certificates that have expired
		c.AwaitAlive()
		hasTheSamplesUnits(c, 1)
		if *saveSamples != "" {
			saveMachine(c, s.reopenedFile())
			return
		}
		hasTheSamplesVersions(c, s)
	})
}

// unpackMachine puts a sample on m1, and starts nothing.
func unpackMachine(c *cluster.Cluster, s storedSample) {
	c.Bring("m1", "disk.tar.gz", s.file)
	c.Must("m1", "sh", "-ec", "tar -C / --numeric-owner --xattrs -xzf disk.tar.gz; cp /bin/busybox /srv/root/bin/")
	installUnits(c, "m1", "clusterd.service")
}

// installUnits gives a bare machine units of clusterd. Those of a release are beside its programs.
func installUnits(c *cluster.Cluster, machine string, names ...string) {
	for _, name := range names {
		file := filepath.Join(cluster.Bin, name)
		if _, err := os.Stat(file); err != nil {
			file = "cmd/clusterd/" + name
		}
		c.Bring(machine, name, file)
		c.Must(machine, "cp", name, cluster.EtcUnits)
	}
	c.Must(machine, "systemctl", "daemon-reload")
}

// saveMachine stops m1's services, and packs the same files as make.sh.
func saveMachine(c *cluster.Cluster, file string) {
	saveOutput(c, "m1", file, `systemctl stop clusterd notes
		cp /var/lib/nsrun/volumes/notes/log sample/log
		cd /; tar --numeric-owner --sparse --xattrs --exclude=busybox -cz \
			etc/machine-id root/sample srv/root var/lib/clusterd* var/lib/nsrun`)
}

// saveOutput writes what a script prints on a machine into a file of the host.
func saveOutput(c *cluster.Cluster, machine, file, script string) {
	var out, said bytes.Buffer
	code, err := c.Lab.Shell(c.Context(), machine, []string{"sh", "-ec", script}, nil, &out, &said)
	if err != nil || code != 0 {
		c.Fatalf("pack the disk of %s: exit code %d, %v: %s", machine, code, err, &said)
	}
	c.Check(os.WriteFile(file, out.Bytes(), 0o644))
}

// inSample runs a script on m1, in the directory with the sample's own files.
func inSample(c *cluster.Cluster, script string) string {
	c.Helper()
	return c.Must("m1", "sh", "-ec", "cd /root/sample; "+script)
}

// hasTheSamplesUnits checks what all releases store: units in each state, metadata, a volume and
// a snapshot. Each start of clusterd may have added a line to the volume.
func hasTheSamplesUnits(c *cluster.Cluster, starts int) {
	c.BecomeActive("rack.service", "global.service", "report.timer", "web@?.service", "notes.service")
	inSample(c, "sh -e list | diff listed -")
	inSample(c, "sh -e list --snapshot snapshot | diff listed -")
	inSample(c, "if [ -e settings ]; then sh -e list-settings | diff settings -; fi")
	old := inSample(c, "cat log")
	line := "\n" + inSample(c, "tail -n 1 log")
	c.Eventually("the volume has its old lines, and the last one again", cluster.Soon, func() (string, bool) {
		seen := c.Must("m1", "cat", "/var/lib/nsrun/volumes/notes/log")
		added := (len(seen) - len(old)) / len(line)
		return seen, added >= 1 && added <= starts && seen == old+strings.Repeat(line, added)
	})
}

// hasTheSamplesVersions checks a backup file, and an earlier version with its file and its secret.
func hasTheSamplesVersions(c *cluster.Cluster, s storedSample) {
	if s.madeBy == "fdf655c" { // it has none of them
		return
	}
	inSample(c, "clusterctl backup --check --passphrase-file phrase backup")
	c.Ctl("rollback", "notes")
	c.Eventually("after a rollback the container writes its first file and its secret", cluster.Soon, func() (string, bool) {
		got := c.Must("m1", "tail", "-n", "1", "/var/lib/nsrun/volumes/notes/log")
		return got, got == "one swordfish"
	})
}
