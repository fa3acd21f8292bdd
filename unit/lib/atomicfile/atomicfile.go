package atomicfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Write replaces a file; the umask applies to perm. One process at a time may write a file:
// the temporary name is fixed, so that the next write reuses what a crash has left.
func Write(name string, data []byte, perm fs.FileMode) error { return write(name, data, perm, false) }

// WritePublic is [Write] for a file that everybody may read, whatever the umask is.
func WritePublic(name string, data []byte) error { return write(name, data, 0o644, true) }

// write bypasses os.File, which would offer the file to Go's poller: each start of a
// container comes here.
func write(name string, data []byte, perm fs.FileMode, chmod bool) error {
	defer takeTurn(name)()
	dir, base := filepath.Split(name)
	temporary := dir + "." + base + ".new"
	fd, err := syscall.Open(temporary, syscall.O_WRONLY|syscall.O_CREAT|syscall.O_TRUNC|syscall.O_CLOEXEC, uint32(perm))
	if err != nil {
		return &fs.PathError{Op: "create", Path: temporary, Err: err}
	}
	for len(data) > 0 && err == nil {
		var n int
		n, err = syscall.Write(fd, data)
		data = data[max(n, 0):]
	}
	if err == nil && chmod {
		err = syscall.Fchmod(fd, uint32(perm))
	}
	if closeErr := syscall.Close(fd); err == nil {
		err = closeErr
	}
	if err == nil {
		err = syscall.Rename(temporary, name)
	}
	if err != nil {
		syscall.Unlink(temporary)
		return &fs.PathError{Op: "write", Path: name, Err: err}
	}
	return nil
}

// WritePrivate replaces a file that only its owner may read. Any number of processes may
// write it at once.
func WritePrivate(name string, data []byte) error {
	return writeUnique(filepath.Dir(name), name, data, false)
}

// WriteSync is [WritePrivate] for a file that must survive a power cut. The temporary file
// is made in tempDir, which must be on the same file system.
func WriteSync(tempDir, name string, data []byte) error {
	if err := writeUnique(tempDir, name, data, true); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(name))
}

func writeUnique(tempDir, name string, data []byte, sync bool) error {
	f, err := os.CreateTemp(tempDir, ".*.new")
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil && sync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// IsTemporary says whether a directory entry is a write in progress, or what an interrupted one has left.
func IsTemporary(name string) bool {
	return strings.HasPrefix(name, ".") && strings.HasSuffix(name, ".new")
}

// SyncDir waits until a directory's entries are on the disk.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Update is [WriteSync] for a file that seldom changes: one that has this content is not replaced.
func Update(name string, data []byte) error {
	if old, err := os.ReadFile(name); err == nil && bytes.Equal(old, data) {
		return nil
	}
	return WriteSync(filepath.Dir(name), name, data)
}

// Rename is [os.Rename] that survives a power cut. The content must be on the disk already.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncEntry(to)
}

// Remove is [os.Remove] that survives a power cut.
func Remove(name string) error {
	if err := os.Remove(name); err != nil {
		return err
	}
	return syncEntry(name)
}

// syncEntry waits until the creation or removal of a name is on the disk.
func syncEntry(name string) error {
	err := SyncDir(filepath.Dir(name))
	// A user may write to a directory without the right to open it, and some network file
	// systems can't sync a directory.
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) {
		return SyncFS(name)
	}
	return err
}

// SyncFS waits until all that was written to the file system of path is on the disk. For a
// tree of files, that is much faster than a sync of each. A path that is missing, or is a
// device, pipe or socket, has nothing to sync.
func SyncFS(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir() && !info.Mode().IsRegular():
		return nil
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := syncfs(int(f.Fd())); err != nil {
		return &fs.PathError{Op: "sync the file system of", Path: path, Err: err}
	}
	return nil
}
