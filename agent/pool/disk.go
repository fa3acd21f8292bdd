package pool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/atomicfile"
)

// diskNote exists once the pool has been on a disk of Pool=. Without it, a setting that is lost, or
// a device name that has changed, would give the machine a new and empty pool.
func (p *Pool) diskNote() string { return p.Dir + ".disk" }

func isBtrfs(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && uint32(st.Type) == unix.BTRFS_SUPER_MAGIC
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// CheckOn returns an error if the machine has its pool elsewhere than a value of Pool= says.
func (p *Pool) CheckOn(disk string) error {
	const fix = "put Pool= back, or drain the machine, remove %s, and reboot"
	switch was, err := os.ReadFile(p.diskNote()); {
	case err == nil && string(was) != disk:
		return fmt.Errorf("the pool is on %s, but Pool= has changed; "+fix, was, p.diskNote())
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case disk != "" && exists(p.image()):
		return fmt.Errorf("the pool is in a file, but Pool= has changed; "+fix, p.image())
	case disk != p.disk:
		return errors.New("the setting Pool= has changed; drain the machine, and reboot")
	}
	return nil
}

// mountDisk formats a disk only at its first use, and only if mkfs.btrfs finds nothing on it.
func (p *Pool) mountDisk() error {
	var at unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, p.Dir, 0, 0, &at); err != nil {
		return err
	}
	known := exists(p.diskNote())
	mounted := at.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	if mounted && known {
		return nil
	}
	if found, _ := os.ReadDir(p.Dir); mounted || len(found) > 0 {
		return errors.New("it is in use, and Pool= would hide it; take Pool= out, or drain the machine, and empty or unmount that directory")
	}
	info, err := os.Stat(p.disk)
	mount := func() error { return unix.Mount(p.disk, p.Dir, "btrfs", unix.MS_NOATIME, "") }
	switch {
	case err != nil:
		return fmt.Errorf("%w; attach that disk, or correct Pool=", err)
	case info.IsDir() && isBtrfs(p.disk):
		mount = func() error { return unix.Mount(p.disk, p.Dir, "", unix.MS_BIND, "") }
	case info.Mode().Type() != fs.ModeDevice:
		return fmt.Errorf("%s is neither a disk nor a directory on btrfs; mount its file system, or correct Pool=", p.disk)
	case !known && !hasBtrfs(p.disk):
		if err := run("mkfs.btrfs", "--quiet", p.disk); err != nil {
			return fmt.Errorf("format %s: %w; Pool= takes an empty disk, or one with btrfs", p.disk, err)
		}
	}
	if err := atomicfile.WriteSync(filepath.Dir(p.Dir), p.diskNote(), []byte(p.disk)); err != nil {
		return err
	}
	if err := mount(); err != nil {
		return fmt.Errorf("mount %s: %w", p.disk, err)
	}
	return os.Chmod(p.Dir, 0o700)
}

func hasBtrfs(device string) bool {
	return run("btrfs", "inspect-internal", "dump-super", device) == nil
}
