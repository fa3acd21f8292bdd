package store

import (
	"os"
	"path/filepath"
	"testing"
)

// TestMountHoldsUpNobody: a server that doesn't answer keeps mount(8) for minutes, and
// other containers are to start meanwhile.
func TestMountHoldsUpNobody(t *testing.T) {
	data, bin := t.TempDir(), t.TempDir()
	d := New(data, filepath.Join(data, "run"))
	mount := "#!/bin/sh\nexec flock --nonblock " + filepath.Join(data, "lock") + " touch " + filepath.Join(bin, "mounted") + "\n"
	must(t, os.WriteFile(filepath.Join(bin, "mount"), []byte(mount), 0o755))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	info := VolumeInfo{Options: []string{"type=nfs", "device=server:/x"}}
	if err := d.Volumes().Create("shared", info, os.Getuid(), os.Getgid()); err != nil {
		t.Errorf("the lock is held while it is mounted: %v", err)
	}
	if _, err := os.Stat(filepath.Join(bin, "mounted")); err != nil {
		t.Errorf("it was not mounted: %v", err)
	}
}
