package pool

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// An export reads a snapshot of its own, in another process than the dataset's replicator. Each export holds
// a shared lock on the directory of these snapshots, so the kernel knows which of them a crash has left.

func exportsDir(dataset string) string { return filepath.Join(dataset, "exports") }

// WithSnapshot takes a snapshot of a dataset's subvolume, calls read with its path, and deletes it.
func WithSnapshot(subvolume string, read func(snapshot string) error) error {
	dataset := filepath.Dir(subvolume)
	_ = RemoveAbandonedExports(dataset) // the replicator tries again, and logs
	if err := os.Mkdir(exportsDir(dataset), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	dir, err := os.Open(exportsDir(dataset))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_SH); err != nil {
		return err
	}
	snapshot := filepath.Join(dir.Name(), rand.Text())
	if err := Snapshot(subvolume, snapshot); err != nil {
		return err
	}
	return errors.Join(read(snapshot), Delete(snapshot))
}

// RemoveAbandonedExports deletes the snapshots of a dataset's exports, unless one is under way.
func RemoveAbandonedExports(dataset string) error {
	dir, err := os.Open(exportsDir(dataset))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	if unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return nil
	}
	return RemoveExports(dataset)
}

// RemoveExports deletes the snapshots of all exports of a dataset. One that is under way fails.
func RemoveExports(dataset string) error {
	snapshots, err := filepath.Glob(filepath.Join(exportsDir(dataset), "*"))
	return errors.Join(err, Delete(snapshots...))
}
