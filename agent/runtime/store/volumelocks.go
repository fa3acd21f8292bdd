package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Replacing is a directory beside replicated volumes. It exists while only some of them have been
// given their restored content.
const Replacing = ".replacing"

// VolumeLocks keep containers from starting with a volume while the cluster moves or replaces it.
type VolumeLocks struct{ dir *Dir }

// VolumeLocks returns the locks on the machine's volumes.
func (d *Dir) VolumeLocks() VolumeLocks { return VolumeLocks{dir: d} }

// Dir has the locks of volumes. It may be a link.
func (l VolumeLocks) Dir() string { return l.dir.Path("volume-locks") }

// A lock is an empty file named OPERATION@VOLUME. It needs no data block, so a volume can still be
// moved off a full disk.
func (l VolumeLocks) file(operation, volume string) string {
	return filepath.Join(l.Dir(), operation+"@"+volume)
}

// Lock keeps containers from starting with volumes until Unlock, also after a reboot.
func (l VolumeLocks) Lock(operation string, volumes []string) error {
	if err := os.MkdirAll(l.Dir(), 0o700); err != nil {
		return err
	}
	for _, volume := range volumes {
		if err := os.WriteFile(l.file(operation, volume), nil, 0o600); err != nil {
			return fmt.Errorf("lock volume %s: %w", volume, err)
		}
	}
	return atomicfile.SyncDir(l.Dir())
}

// Unlock ends all locks of an operation.
func (l VolumeLocks) Unlock(operation string) error {
	locks, err := l.List()
	for _, volume := range locks[operation] {
		err = errors.Join(err, os.RemoveAll(l.file(operation, volume)))
	}
	return err
}

// List returns the locked volumes by operation.
func (l VolumeLocks) List() (map[string][]string, error) {
	entries, err := os.ReadDir(l.Dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	locks := map[string][]string{}
	for _, e := range entries {
		if operation, volume, ok := strings.Cut(e.Name(), "@"); ok {
			locks[operation] = append(locks[operation], volume)
		}
	}
	return locks, err
}

// LockedBy says whether an operation has locked a volume.
func (l VolumeLocks) LockedBy(operation, volume string) bool {
	_, err := os.Lstat(l.file(operation, volume))
	return err == nil
}

// CheckUnlocked returns an error if no container may start with a volume now.
func (l VolumeLocks) CheckUnlocked(name string) error {
	locks, err := l.List()
	for _, volumes := range locks {
		if slices.Contains(volumes, name) {
			return fmt.Errorf("use volume %s: the cluster is moving or replacing it; see clusterctl volume operations", name)
		}
	}
	if dir, pooled := l.dir.Volumes().Pooled(name); pooled {
		if _, err := os.Lstat(filepath.Join(filepath.Dir(dir), Replacing)); err == nil {
			return fmt.Errorf("use volume %s: its restore is unfinished; see clusterctl volume problems", name)
		}
	}
	return err
}
