package functional

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// ownDisk makes a machine lose its cached writes with its power.
var ownDisk = lab.Kind{DiskBytes: 16 << 30}

// TestPowerCutsInTheMigrationOfMachines is TestStoredSamplesOfReleases with power cuts in the first start.
func TestPowerCutsInTheMigrationOfMachines(t *testing.T) {
	eachSample(t, machineSamples, func(t *testing.T, s storedSample) {
		c := ownCluster(t, lab.Options{Name: s.labName("cutone"), Machines: 1, Bare: true, Machine: ownDisk})
		c.unpackMachine(s)
		cuts := c.cutsFirstStart()
		c.must("m1", "systemctl", "start", "clusterd")
		c.awaitRejoined()
		c.hasTheSamplesUnits(cuts + 1)
		c.hasTheSamplesVersions(s)
	})
}

// TestPowerCutsInTheMigrationOfClusters cuts the power of all machines at once.
func TestPowerCutsInTheMigrationOfClusters(t *testing.T) {
	needs.Program(t, "xz", "xz-utils")
	eachSample(t, clusterSamples, func(t *testing.T, s storedSample) {
		g := guestbook{ownCluster(t, lab.Options{Name: s.labName("cutall"), Bare: true, Machine: ownDisk})}
		g.unpackDisks(s)
		g.cutsFirstStart()
		g.everywhere("systemctl", "start", "--no-block", "clusterd")
		g.awaitRejoined()
		g.servesTheSample(s)
		g.releases()
		g.restoresSnapshotAndBackup()
	})
}

// The moments at which startAndCut cuts the power.
const (
	afterWrites    = "after its writes"
	afterMigration = "after the migration of records"
	afterStart     = "after the start"
)

const cutsMax = 15

// cutsFirstStart starts clusterd on all machines and cuts their power, again and again, and returns
// the number of cuts. Each cut comes after more writes than the last one, until a start is complete.
// Another one comes as soon as a machine has migrated records.
func (c *cluster) cutsFirstStart() (cuts int) {
	c.everywhere("sync", "--file-system", "/var")
	writes := 1
	for cuts = 1; cuts <= cutsMax; cuts++ {
		moment := c.startAndCut(writes, cuts%2 == 0)
		c.Logf("cut %d, with a limit of %d writes: %s", cuts, writes, moment)
		switch moment {
		case afterStart:
			return cuts
		case afterWrites:
			writes *= 4
		}
	}
	c.Fatal("each start still migrates records, or does not end")
	return cuts
}

// startLog is below /var. The journal would show a line too late.
const startLog = "log/first-start"

// startAndCut starts clusterd everywhere, cuts the power at the first of the moments, and boots again.
func (c *cluster) startAndCut(writes int, committed bool) (moment string) {
	machines := c.running()
	c.everywhere("sh", "-ec", `rm -f /var/`+startLog+`; mkdir -p /run/systemd/system/clusterd.service.d
		printf '[Service]\nStandardError=append:/var/`+startLog+`\n' >/run/systemd/system/clusterd.service.d/log.conf
		systemctl daemon-reload`)
	changes := c.watchData(machines)
	defer changes.Close()
	c.everywhere("systemctl", "start", "--no-block", "clusterd")
	moment = c.awaitMoment(machines, changes, writes*len(machines))
	for _, m := range machines {
		c.check(c.lab.Pause(m))
	}
	for _, m := range machines {
		c.cutPowerAfter(m, committed)
	}
	for _, m := range machines {
		c.powerOn(m)
	}
	return moment
}

func (c *cluster) awaitMoment(machines []string, changes *os.File, writes int) string {
	event := make([]byte, 64<<10)
	for deadline := time.Now().Add(recoveryLimit); time.Now().Before(deadline); {
		started := 0
		for _, m := range machines {
			logged, _ := os.ReadFile(filepath.Join(c.lab.Dir(m), startLog)) // it is missing at first
			if bytes.Contains(logged, []byte("records migrated")) {
				return afterMigration
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(c.lab.Socket(m)), "lease")); err == nil {
				started++
			}
		}
		if started == len(machines) {
			return afterStart
		}
		c.check(changes.SetReadDeadline(time.Now().Add(2 * time.Millisecond)))
		if _, err := changes.Read(event); err == nil {
			writes--
		}
		if writes == 0 {
			return afterWrites
		}
	}
	c.Fatalf("clusterd has not started within %v:\n%s", recoveryLimit, c.must(machines[0], "cat", "/var/"+startLog))
	return ""
}

// watchData returns a file that becomes readable with each change in the machines' data directories.
func (c *cluster) watchData(machines []string) *os.File {
	const changes = unix.IN_MODIFY | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_TO
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	c.check(err)
	watch := func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_, err = unix.InotifyAddWatch(fd, path, changes)
		}
		return err
	}
	for _, m := range machines {
		for _, dir := range []string{"lib/clusterd", "lib/nsrun"} {
			c.check(filepath.WalkDir(filepath.Join(c.lab.Dir(m), dir), watch))
		}
	}
	return os.NewFile(uintptr(fd), "inotify")
}
