package host

import (
	"errors"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestSyncFSFailsOnceTheFileSystemIsReadOnly(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runtime.LockOSThread() // the thread ends with the test, and so does its namespace
	must(unix.Unshare(unix.CLONE_NEWNS))
	must(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	must(unix.Mount("pool", dir, "tmpfs", 0, ""))
	defer func() { must(unix.Unmount(dir, unix.MNT_DETACH)) }()
	must(Btrfs{}.SyncFS(dir))
	must(unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	if err := (Btrfs{}).SyncFS(dir); !errors.Is(err, unix.EROFS) {
		t.Errorf("got %v", err)
	}
}
