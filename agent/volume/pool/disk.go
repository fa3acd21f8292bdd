package pool

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// idFile is in a pool on a disk of Pool=.
const idFile = ".clusterd-pool"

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

// readNote returns the value of Pool= with which the pool was made, and the pool's ID; empty: there is no note.
func (p *Pool) readNote() (disk, id string, err error) {
	text, err := os.ReadFile(p.diskNote())
	if errors.Is(err, fs.ErrNotExist) {
		return "", "", nil
	}
	id, disk, _ = strings.Cut(string(text), " ")
	return disk, id, err
}

// readID returns the ID of the pool that is mounted; empty: there is none.
func (p *Pool) readID() ([]byte, error) {
	id, err := os.ReadFile(filepath.Join(p.Dir, idFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return id, err
}

// CheckOn returns an error if the machine has its pool elsewhere than a value of Pool= says.
func (p *Pool) CheckOn(disk string) error {
	const fix = "put Pool= back, or drain the machine, move %s aside, and reboot; snapshots and kept writes stay in the old pool"
	switch was, _, err := p.readNote(); {
	case err != nil:
		return err
	case was != "" && was != disk:
		return fmt.Errorf("the pool is on %s, but Pool= has changed; "+fix, was, p.diskNote())
	case disk != "" && exists(p.image()):
		return fmt.Errorf("the pool is in a file, but Pool= has changed; "+fix, p.image())
	case disk != p.disk:
		return errors.New("the setting Pool= has changed; drain the machine, and reboot")
	}
	return nil
}

// mountDisk leaves a disk mounted only if it is this machine's pool, or may become it.
func (p *Pool) mountDisk() error {
	_, id, err := p.readNote()
	found, idErr := p.readID()
	if err = errors.Join(err, idErr); err != nil || id != "" && string(found) == id {
		return err
	}
	if entries, err := os.ReadDir(p.Dir); err != nil {
		return err
	} else if len(entries) > 0 {
		return errors.New("it is in use, and Pool= would hide it; take Pool= out, or drain the machine, and move or unmount that directory")
	}
	if err := p.mount(id == ""); err != nil {
		return err
	}
	if err := p.claim(id); err != nil {
		return errors.Join(err, unix.Unmount(p.Dir, 0))
	}
	return nil
}

// mount formats a disk only at its first use, and only if mkfs.btrfs finds nothing on it.
func (p *Pool) mount(first bool) error {
	kind, flags := "btrfs", uintptr(unix.MS_NOATIME)
	switch info, err := os.Stat(p.disk); {
	case err != nil:
		return fmt.Errorf("%w; attach that disk, or correct Pool=", err)
	case info.IsDir() && isBtrfs(p.disk):
		kind, flags = "", unix.MS_BIND
	case info.Mode().Type() != fs.ModeDevice:
		return fmt.Errorf("%s is neither a disk nor a directory on btrfs; mount its file system, or correct Pool=", p.disk)
	case first && !hasBtrfs(p.disk):
		if err := run("mkfs.btrfs", "--quiet", p.disk); err != nil {
			return fmt.Errorf("format %s: %w; Pool= takes an empty disk", p.disk, err)
		}
	}
	return os.NewSyscallError("mount "+p.disk, unix.Mount(p.disk, p.Dir, kind, flags, ""))
}

// claim makes sure that what is mounted is the pool with an ID. Without one, it takes an empty
// directory or a former pool: removing a volume deletes the directory of that name.
func (p *Pool) claim(id string) error {
	found, err := p.readID()
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(p.Dir)
	switch {
	case err != nil || id != "" && string(found) == id:
		return err
	case id != "":
		return fmt.Errorf("%s is not the pool that this machine had; attach or mount that, or give it up: rm %s", p.disk, p.diskNote())
	case len(found) == 0 && len(entries) > 0:
		return fmt.Errorf("%s has other files; give Pool= an empty disk or directory", p.disk)
	case len(found) == 0:
		found = []byte(rand.Text())
		if err := errors.Join(os.Chmod(p.Dir, 0o700), atomicfile.WriteSync(p.Dir, filepath.Join(p.Dir, idFile), found)); err != nil {
			return err
		}
	}
	return atomicfile.WriteSync(filepath.Dir(p.Dir), p.diskNote(), fmt.Appendf(nil, "%s %s", found, p.disk))
}

func hasBtrfs(device string) bool {
	return run("btrfs", "inspect-internal", "dump-super", device) == nil
}
