package pool

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

// PathBytesMax leaves room below the kernel's 4,096 bytes for the directory that a copy is made in.
const PathBytesMax = 3900

// LongPaths returns the sorted, relative paths in a tree that are too long for streams and backups,
// without those below them. It reads all directories.
func LongPaths(dir string) ([]string, error) {
	found, err := longPathsAt(unix.AT_FDCWD, dir, "")
	slices.Sort(found)
	return found, err
}

func longPathsAt(parent int, name, relative string) (found []string, err error) {
	fd, err := unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	dir := os.NewFile(uintptr(fd), name)
	defer dir.Close()
	entries, err := dir.ReadDir(0)
	for _, e := range entries {
		if inner := path.Join(relative, e.Name()); len(inner) > PathBytesMax {
			found = append(found, inner)
		} else if e.IsDir() {
			more, failed := longPathsAt(fd, e.Name(), inner)
			found, err = append(found, more...), errors.Join(err, failed)
		}
	}
	return found, err
}

// SnapshotShort is [Snapshot] without the [LongPaths], which it returns. If there are any, the
// snapshot doesn't inherit [Info].Changed. Until it is complete, it is writable.
func SnapshotShort(from, to string) (omitted []string, err error) {
	if err := Clone(from, to); err != nil {
		return nil, err
	}
	if omitted, err = removeLongPaths(to); err == nil {
		err = setReadOnly(to, true)
	}
	if err != nil {
		return nil, errors.Join(err, Delete(to))
	}
	return omitted, nil
}

func removeLongPaths(dir string) ([]string, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, err := LongPaths(dir)
	for _, long := range found {
		err = errors.Join(err, root.RemoveAll(long))
	}
	return found, err
}
