package pool

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestDeletedSnapshotsDoNotPileUp(t *testing.T) {
	p, err := Open(newDir(t), "")
	must(t, err)
	must(t, unix.Mount("", p.Dir, "", unix.MS_REMOUNT, "commit=300")) // the cleaner does not wake by itself
	must(t, Create(p.Dir+"/live"))
	deletions.Store(0)
	for i := range cleanEvery {
		snapshot := fmt.Sprint(p.Dir, "/", i)
		must(t, Snapshot(p.Dir+"/live", snapshot))
		must(t, Delete(snapshot))
	}
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		left, err := exec.Command("btrfs", "subvolume", "list", "-d", p.Dir).Output()
		must(t, err)
		if len(left) == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("still to be cleaned:\n%s", left)
		}
	}
}
