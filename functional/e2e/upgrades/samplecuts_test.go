package upgrades

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// ownDisk makes a machine lose its cached writes with its power.
var ownDisk = lab.Kind{DiskBytes: 16 << 30}

// TestPowerCutsInTheMigrationOfMachines is TestStoredSamplesOfReleases with power cuts in the first start.
func TestPowerCutsInTheMigrationOfMachines(t *testing.T) {
	eachSample(t, machineSamples, func(t *testing.T, s storedSample) {
		c := cluster.Boot(t, lab.Options{Name: s.labName("cutone"), Machines: 1, Bare: true, Machine: ownDisk})
		unpackMachine(c, s)
		cuts := cutsFirstStart(c)
		c.Must("m1", "systemctl", "start", "clusterd")
		c.AwaitRejoined()
		hasTheSamplesUnits(c, cuts+1)
		hasTheSamplesVersions(c, s)
	})
}

// TestPowerCutsInTheMigrationOfClusters cuts the power of all machines at once.
func TestPowerCutsInTheMigrationOfClusters(t *testing.T) {
	needs.Program(t, "xz", "xz-utils")
	eachSample(t, clusterSamples, func(t *testing.T, s storedSample) {
		g := guestbook{cluster.Boot(t, lab.Options{Name: s.labName("cutall"), Bare: true, Machine: ownDisk})}
		g.unpackDisks(s)
		cutsFirstStart(g.Cluster)
		g.Everywhere("systemctl", "start", "--no-block", "clusterd")
		g.AwaitRejoined()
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
func cutsFirstStart(c *cluster.Cluster) (cuts int) {
	c.Everywhere("sync", "--file-system", "/var")
	writes := 1
	for cuts = 1; cuts <= cutsMax; cuts++ {
		moment := startAndCut(c, writes, cuts%2 == 0)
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
func startAndCut(c *cluster.Cluster, writes int, committed bool) (moment string) {
	machines := c.Running()
	c.Everywhere("sh", "-ec", `rm -f /var/`+startLog+`; mkdir -p /run/systemd/system/clusterd.service.d
		printf '[Service]\nStandardError=append:/var/`+startLog+`\n' >/run/systemd/system/clusterd.service.d/log.conf
		systemctl daemon-reload`)
	changes := watchData(c, machines)
	defer changes.Close()
	c.Everywhere("systemctl", "start", "--no-block", "clusterd")
	moment = awaitMoment(c, machines, changes, writes*len(machines))
	for _, m := range machines {
		c.Check(c.Lab.Pause(m))
	}
	for _, m := range machines {
		c.CutPowerAfter(m, committed)
	}
	for _, m := range machines {
		c.PowerOn(m)
	}
	return moment
}

func awaitMoment(c *cluster.Cluster, machines []string, changes *os.File, writes int) string {
	event := make([]byte, 64<<10)
	for deadline := time.Now().Add(cluster.RecoveryLimit); time.Now().Before(deadline); {
		started := 0
		for _, m := range machines {
			logged, _ := os.ReadFile(filepath.Join(c.Lab.Dir(m), startLog)) // it is missing at first
			if bytes.Contains(logged, []byte("records migrated")) {
				return afterMigration
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(c.Lab.Socket(m)), "lease")); err == nil {
				started++
			}
		}
		if started == len(machines) {
			return afterStart
		}
		c.Check(changes.SetReadDeadline(time.Now().Add(2 * time.Millisecond)))
		if _, err := changes.Read(event); err == nil {
			writes--
		}
		if writes == 0 {
			return afterWrites
		}
	}
	c.Fatalf("clusterd has not started within %v:\n%s", cluster.RecoveryLimit, c.Must(machines[0], "cat", "/var/"+startLog))
	return ""
}

// watchData returns a file that becomes readable with each change in the machines' data directories.
func watchData(c *cluster.Cluster, machines []string) *os.File {
	const changes = unix.IN_MODIFY | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_TO
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	c.Check(err)
	watch := func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_, err = unix.InotifyAddWatch(fd, path, changes)
		}
		return err
	}
	for _, m := range machines {
		for _, dir := range []string{"lib/clusterd", "lib/nsrun"} {
			c.Check(filepath.WalkDir(filepath.Join(c.Lab.Dir(m), dir), watch))
		}
	}
	return os.NewFile(uintptr(fd), "inotify")
}
