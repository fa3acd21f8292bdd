package pool

import (
	"fmt"
	"io/fs"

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
