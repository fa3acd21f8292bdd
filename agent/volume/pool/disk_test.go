package pool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDisk returns an empty block device.
func newDisk(t *testing.T) string {
	needs.Root(t)
	file := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(file, nil, 0o600))
	must(t, os.Truncate(file, 300<<20))
	loop, err := attach(file)
	must(t, err)
	t.Cleanup(func() { loop.Close() })
	return loop.Name()
}

func newDir(t testing.TB) string {
	needs.Root(t)
	needs.Program(t, "btrfs", "btrfs-progs")
	dir := filepath.Join(t.TempDir(), "pool")
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // not every one is mounted
	return dir
}

func refused(t *testing.T, dir, disk, words string) {
	t.Helper()
	if _, err := Open(dir, disk); err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("Pool=%s: got %v, want an error with %q", disk, err, words)
	}
}

func TestAPoolStaysOnItsDisk(t *testing.T) {
	dir, disk := newDir(t), newDisk(t)
	_, err := Open(dir, disk)
	must(t, err)
	must(t, Create(dir+"/data"))
	for _, afterReboot := range []bool{false, true} {
		if afterReboot {
			must(t, unix.Unmount(dir, 0))
		}
		refused(t, dir, "", "Pool= has changed")
		refused(t, dir, newDisk(t), "Pool= has changed")
		_, err = Open(dir, disk)
		must(t, err)
		_, err = Stat(dir + "/data")
		must(t, err)
	}

	must(t, os.MkdirAll(dir+"/srv/www", 0o755))
	refused(t, newDir(t), dir+"/srv", "has other files")

	inside := newDir(t)
	_, err = Open(inside, dir+"/data")
	must(t, err)
	must(t, Create(inside+"/nested"))
	_, err = Stat(dir + "/data/nested")
	must(t, err)

	// As if the directory's own disk were not mounted.
	must(t, unix.Unmount(inside, 0))
	must(t, os.Rename(dir+"/data", dir+"/away"))
	must(t, os.Mkdir(dir+"/data", 0o755))
	refused(t, inside, dir+"/data", "is not the pool that this machine had")
}

func TestPoolTakesNoDiskThatIsInUse(t *testing.T) {
	swap := newDisk(t)
	must(t, run("mkswap", swap))
	refused(t, newDir(t), swap, "takes an empty disk")
	refused(t, newDir(t), "/proc", "neither a disk nor a directory on btrfs")
	refused(t, newDir(t), "/dev/disk/by-id/none", "attach that disk")

	inFile := newDir(t)
	must(t, os.WriteFile(inFile+".img", nil, 0o600))
	refused(t, inFile, newDisk(t), "the pool is in a file")
}
