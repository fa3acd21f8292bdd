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

// LockDir has the locks of volumes. It may be a link.
func (d *Dir) LockDir() string { return d.Path("volume-locks") }

// A lock is an empty file named OPERATION@VOLUME. It needs no data block, so a volume can still be
// moved off a full disk.
func (d *Dir) lockFile(operation, volume string) string {
	return filepath.Join(d.LockDir(), operation+"@"+volume)
}

// LockVolumes keeps containers from starting with volumes until UnlockVolumes, also after a reboot.
func (d *Dir) LockVolumes(operation string, volumes []string) error {
	if err := os.MkdirAll(d.LockDir(), 0o700); err != nil {
		return err
	}
	for _, volume := range volumes {
		if err := os.WriteFile(d.lockFile(operation, volume), nil, 0o600); err != nil {
			return fmt.Errorf("lock volume %s: %w", volume, err)
		}
	}
	return atomicfile.SyncDir(d.LockDir())
}

// UnlockVolumes ends all locks of an operation.
func (d *Dir) UnlockVolumes(operation string) error {
	locks, err := d.VolumeLocks()
	for _, volume := range locks[operation] {
		err = errors.Join(err, os.RemoveAll(d.lockFile(operation, volume)))
	}
	return err
}

// VolumeLocks returns the locked volumes by operation.
func (d *Dir) VolumeLocks() (map[string][]string, error) {
	entries, err := os.ReadDir(d.LockDir())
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
func (d *Dir) LockedBy(operation, volume string) bool {
	_, err := os.Lstat(d.lockFile(operation, volume))
	return err == nil
}

// CheckUnlocked returns an error if no container may start with a volume now.
func (d *Dir) CheckUnlocked(name string) error {
	locks, err := d.VolumeLocks()
	for _, volumes := range locks {
		if slices.Contains(volumes, name) {
			return fmt.Errorf("use volume %s: the cluster is moving or replacing it; see clusterctl volume operations", name)
		}
	}
	if dir, pooled := d.Pooled(name); pooled {
		if _, err := os.Lstat(filepath.Join(filepath.Dir(dir), Replacing)); err == nil {
			return fmt.Errorf("use volume %s: its restore is unfinished; see clusterctl volume problems", name)
		}
	}
	return err
}
