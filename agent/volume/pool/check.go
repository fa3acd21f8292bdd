package pool

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// CheckWritable returns an error once the pool is read-only, as btrfs makes it after a failed write.
func (p *Pool) CheckWritable() error {
	if isReadOnly(p.Dir) {
		return fmt.Errorf("%s has turned read-only, as after a disk error", p.Dir)
	}
	return nil
}

func isReadOnly(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Flags&unix.ST_RDONLY != 0
}

// SyncFS makes all writes to a file system durable. It fails for one that has turned read-only,
// where syncfs(2) writes nothing and reports the error only once.
func SyncFS(path string) error {
	err := atomicfile.SyncFS(path)
	if err == nil && isReadOnly(path) {
		return &fs.PathError{Op: "sync the file system of", Path: path, Err: unix.EROFS}
	}
	return err
}

// CheckKernel returns an error if a machine surely can't make a pool at dir. dev is where this
// process sees the machine's /dev, and disk is as for [Open]. A machine that has a pool passes:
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
