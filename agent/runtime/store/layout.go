package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// makeContainer makes a container's directory below making/, with its record and, for an
// overlay, the writable layer (upper) and overlay's work directory. The caller holds the
// lock, and renames the directory into place.
func (d *Dir) makeContainer(rec Record, overlay bool) (string, error) {
	dir := filepath.Join(d.data, "making", rec.Name)
	err := unix.Mkdir(dir, 0o755)
	if errors.Is(err, unix.EEXIST) { // left by a crash
		if err = RemoveTree(dir); err == nil {
			err = unix.Mkdir(dir, 0o755)
		}
	}
	if err == nil && overlay {
		err = makeParts(dir)
	}
	if err != nil {
		return "", err
	}
	return dir, kvfile.WriteFile(dir+"/record", rec.encode(), 0o600)
}

// makeParts makes the parts that aren't there.
func makeParts(dir string) error {
	for _, part := range []string{"/upper", "/work"} {
		if err := unix.Mkdir(dir+part, 0o755); err != nil && err != unix.EEXIST {
			return err
		}
	}
	return nil
}

// imagesName is where a container's directory has the writable layers of the images it mounts.
const imagesName = "images"

// MakeImageLayer makes the directory for the writable layer of a container's nth mounted
// image, and an empty directory to be its lowest layer.
func (d *Dir) MakeImageLayer(name string, n int) (own, empty string, err error) {
	own = filepath.Join(d.Container(name), imagesName, strconv.Itoa(n))
	empty = filepath.Join(own, "empty")
	if err := os.MkdirAll(empty, 0o755); err != nil {
		return "", "", err
	}
	return own, empty, makeParts(own)
}

// EmptyTrash deletes what discard put aside, which may take a while, so it is
// done without the lock.
func (d *Dir) EmptyTrash() error {
	trash := filepath.Join(d.data, "trash")
	entries, err := os.ReadDir(trash)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, deleteContainer(filepath.Join(trash, e.Name())))
	}
	return err
}

// deleteContainer deletes a container's directory. Most containers write nothing to their
// root, so it first removes the entries that those have: os.RemoveAll takes four times as
// many system calls. It reports whatever these attempts leave.
func deleteContainer(dir string) error {
	unix.Unlink(dir + "/record")
	dropWork(dir)
	unix.Rmdir(dir + "/upper")
	if unix.Rmdir(dir) == nil {
		return nil
	}
	return RemoveTree(dir)
}

// dropWork deletes what overlay has needed besides the writable layer. A volatile
// one leaves a mark there, that what was written may not have reached the disk.
func dropWork(dir string) error {
	if errors.Is(unix.Rmdir(dir+"/work/work"), unix.ENOTEMPTY) {
		const mark = "/work/work/incompat"
		unix.Unlink(dir + mark + "/volatile/dirty")
		unix.Rmdir(dir + mark + "/volatile")
		unix.Rmdir(dir + mark)
		unix.Rmdir(dir + "/work/work")
	}
	return unix.Rmdir(dir + "/work")
}

// OwnBytes is how much a container's own files take, besides its image.
func (d *Dir) OwnBytes(name string) int64 {
	if c, err := d.Read(name); err == nil && c.KeptLayer != "" {
		return DiskBytes(c.KeptLayer)
	}
	return DiskBytes(filepath.Join(d.Container(name), "upper"))
}

// DiskBytes is how much is in a directory, as far as it can be read.
func DiskBytes(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error { // it returns no error
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil && !e.IsDir() {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				total += st.Blocks * 512
			}
		}
		return nil
	})
	return total
}
