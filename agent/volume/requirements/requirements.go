package requirements

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// HasPrograms says whether this machine has the programs of btrfs. Whether the kernel has it too
// shows at the first mount, which may load a module.
func HasPrograms() bool {
	for _, program := range []string{"btrfs", "mkfs.btrfs"} {
		if _, err := exec.LookPath(program); err != nil {
			return false
		}
	}
	return true
}

// CheckKernel returns an error if a machine surely can't make a pool at dir. dev is where this
// process sees the machine's /dev, and disk is the value of Pool=. A machine that has a pool passes:
// its units must not be stopped for a guess.
func CheckKernel(dev, dir, disk string) error { return checkKernel("/", dev, dir, disk) }

func checkKernel(root, dev, dir, disk string) error {
	read := func(path string) []byte {
		text, _ := os.ReadFile(filepath.Join(root, path)) // what can't be read proves nothing
		return text
	}
	lacks := func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return errors.Is(err, fs.ErrNotExist)
	}
	nearest := dir
	for nearest != "/" && lacks(nearest) {
		nearest = filepath.Dir(nearest)
	}
	if !lacks(dir+".img") || isBtrfs(filepath.Join(root, nearest)) {
		return nil
	}
	// The modules themselves are hidden from clusterd.
	config := read("boot/config-" + strings.TrimSpace(string(read("proc/sys/kernel/osrelease"))))
	loaded := bytes.Contains(read("proc/filesystems"), []byte("\tbtrfs\n"))
	if !loaded && bytes.Contains(config, []byte("# CONFIG_BTRFS_FS is not set")) {
		return errors.New("this kernel has no btrfs; boot one that has it, or load the module before clusterd starts")
	}
	if disk == "" && !lacks(dev+"/null") && lacks(dev+"/loop-control") {
		return errors.New("there is no /dev/loop-control; load the module loop or set Pool= to a disk, and restart clusterd")
	}
	return nil
}

func isBtrfs(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && uint32(st.Type) == unix.BTRFS_SUPER_MAGIC
}
