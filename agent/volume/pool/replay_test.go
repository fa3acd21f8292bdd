package pool

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// A copy of a mounted pool's file is what a power cut would leave.
func TestReplayedWritesAreAChange(t *testing.T) {
	needs.Root(t)
	needs.Program(t, "btrfs", "btrfs-progs")
	// A mount namespace that another process makes meanwhile would keep the host's mount, and so the device, busy.
	const isolated = "POOL_TEST_HAS_OWN_MOUNTS"
	if os.Getenv(isolated) == "" {
		again := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), isolated+"=1")
		again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	dir := t.TempDir()
	shell := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", "cd $0; "+script, dir).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	writes := map[string]string{
		"idle":     "true",
		"appended": "echo more >>500; sync 500",
		"created":  "touch new; sync new",
		"renamed":  "mv 7 seven; sync seven",
		"emptied":  ": >300; sync 300",
	}
	shell("truncate -s 256M disk; mkfs.btrfs -q disk; mkdir pool; mount -o loop,noatime,commit=300 disk pool")
	t.Cleanup(func() { shell("umount pool") })
	for name := range writes {
		shell("v=pool/" + name + `; btrfs subvolume create $v; for i in $(seq 500); do echo $i >$v/$i; done
			btrfs subvolume snapshot -r $v $v.sent; btrfs subvolume snapshot -r $v $v.hourly`)
	}
	for name, script := range writes {
		shell("cd pool/" + name + "; " + script)
	}
	// btrfs remembers the device of a UUID, so the copy goes back to the same one.
	shell(`cp --sparse=always disk cut; loop=$(findmnt -no SOURCE pool); exec 3<$loop; umount pool
		dd if=cut of=$loop bs=1M conv=fsync; mount -o noatime $loop pool; grep more pool/appended/500`)
	for name := range writes {
		live := filepath.Join(dir, "pool", name)
		if err := CountReplayedWrites(live); err != nil {
			t.Fatal(err)
		}
		now, err := Stat(live)
		sent, missing := Stat(live + ".sent")
		if err != nil || missing != nil {
			t.Fatal(err, missing)
		}
		if changed := now.Changed != sent.Changed; changed != (name != "idle") {
			t.Errorf("%s: counted as changed: %v", name, changed)
		}
	}
}
