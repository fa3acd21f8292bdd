package fence

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Disk is where a switch keeps its files, which scripts read, too. A simulated machine
// brings its own.
type Disk interface {
	// Read fails with fs.ErrNotExist when there is no such file.
	Read(path string) (string, error)
	// Replace writes a file so that its readers see the old or the new text, never half of it.
	Replace(path, text string) error
	// Remove does nothing when there is no such file.
	Remove(path string) error
	// Names are those of the files in a directory.
	Names(dir string) ([]string, error)
}

// realDisk is the machine's. The directories are in memory, so nothing is synced.
type realDisk struct{}

func (realDisk) Read(path string) (string, error) {
	text, err := os.ReadFile(path)
	return string(text), err
}

// Replace keeps a spare file beside those with deadlines, so that a full /run stops no unit.
func (realDisk) Replace(path, text string) error {
	err := atomicfile.WritePublic(path, []byte(text))
	dir, name := filepath.Split(path)
	if name != untilFile && name != grantsFile {
		return err
	}
	spare := dir + "." + name + ".spare"
	if errors.Is(err, unix.ENOSPC) && swapIn(spare, path, text) == nil {
		return nil
	}
	if info, missing := os.Stat(spare); missing != nil || info.Size() < int64(len(text)) {
		_ = atomicfile.WritePublic(spare, []byte(text)) // the next call tries again
	}
	return err
}

// swapIn needs no new block or inode. The replaced file becomes the spare.
func swapIn(spare, path, text string) error {
	f, err := os.OpenFile(spare, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Truncate(int64(len(text))), f.Close()); err != nil {
		return err
	}
	return unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE)
}

func (realDisk) Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (realDisk) Names(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
