package probe

import (
	"fmt"
	"hash/fnv"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Disk returns a number for the file system that has a path, or would have it if it were made. It is 0 for
// a file system in memory. For XFS, it stands for the device, and so may change at a boot.
func Disk(path string) uint64 {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil && path != filepath.Dir(path) {
		return Disk(filepath.Dir(path))
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return 0
	}
	sum := fnv.New64()
	fmt.Fprint(sum, fs.Type, fs.Fsid)
	return sum.Sum64()
}
