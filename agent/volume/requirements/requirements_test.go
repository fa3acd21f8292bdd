package requirements

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCheckKernel(t *testing.T) {
	texts := map[string]string{"proc/sys/kernel/osrelease": "5.14\n", "boot/config-5.14": "# CONFIG_BTRFS_FS is not set\n", "proc/filesystems": "\tbtrfs\n"}
	for _, tt := range []struct{ name, files, disk, want string }{
		{"nothing can be seen", "", "", "<nil>"},
		{"a loop device", "dev/null dev/loop-control", "", "<nil>"},
		{"none", "dev/null", "", "loop-control"},
		{"a disk needs none", "dev/null", "/dev/sdb", "<nil>"},
		{"no btrfs", "boot/config-5.14", "/dev/sdb", "no btrfs"},
		{"a module from elsewhere", "boot/config-5.14 proc/filesystems", "", "<nil>"},
		{"it has a pool already", "dev/null boot/config-5.14 var/pool.img", "", "<nil>"},
	} {
		root, err := os.MkdirTemp("/dev/shm", "kernel") // surely not on btrfs
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(root)
		files := fstest.MapFS{}
		for name := range strings.FieldsSeq("proc/sys/kernel/osrelease " + tt.files) {
			files[name] = &fstest.MapFile{Data: []byte(texts[name])}
		}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(checkKernel(root, "/dev", "/var/pool", tt.disk)); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
