package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInodesFillADiskToo(t *testing.T) {
	d := Disk{UsedBytes: 40, FreeBytes: 60, UsedInodes: 93, FreeInodes: 7}
	if d.Warning(0) != 90 || !d.LacksInodes() {
		t.Errorf("at 93 %% of its inodes, %d is told", d.Warning(0))
	}
	if btrfs := (Disk{UsedBytes: 40, FreeBytes: 60}); btrfs.Warning(0) != 0 || btrfs.LacksInodes() {
		t.Error("a file system without a number of inodes lacks them")
	}
}

func TestTheLargestUsersAreNamedByWhatIsScarce(t *testing.T) {
	root := t.TempDir()
	write := func(name string, bytes int) {
		path := filepath.Join(root, "var/lib/nsrun", name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, make([]byte, bytes), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	write("volumes/db/rows", 4<<20)
	for i := range 99 {
		write(fmt.Sprint("images/", i), 0)
	}
	d, err := DiskOf(root)
	if err != nil {
		t.Fatal(err)
	}
	d = Disk{ID: d.ID, UsedBytes: 6 << 20, UsedInodes: 120, FreeInodes: 1000}
	users, err := d.Users(t.Context(), root, filepath.Join(root, "missing"))
	if got := d.Largest(users); err != nil || !strings.HasPrefix(got, "volume db (4.0 MiB), other files (") {
		t.Errorf("by bytes: %q, %v", got, err)
	}
	d.FreeBytes = 1 << 30
	const want = "images (100 files), other files (18 files), volume db (2 files)"
	if got := d.Largest(users); got != want {
		t.Errorf("by inodes: %q, want %q", got, want)
	}
}
