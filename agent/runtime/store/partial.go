package store

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// PartialPrefix begins the name of a partial copy: the directory into which a volume is
// copied from another machine. No volume has such a name.
const PartialPrefix = ".coming."

// ErrReceiving says that a process is writing to a partial copy.
var ErrReceiving = errors.New("a move is writing to it")

// PartialCopies returns the names of the volumes that have a partial copy here, sorted.
func (d *Dir) PartialCopies() ([]string, error) {
	entries, err := os.ReadDir(d.volume(""))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutPrefix(e.Name(), PartialPrefix); ok && ValidName(name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// PartialDir is where the partial copy of a volume is, or would be.
func (d *Dir) PartialDir(name string) string { return d.volume(PartialPrefix + name) }

// LockPartial locks a volume's partial copy until the file is closed. The error is
// ErrReceiving if another process has the lock, and ErrNoVolume if there is no copy.
func (d *Dir) LockPartial(name string) (*os.File, error) {
	if !ValidName(name) {
		return nil, ErrNoVolume
	}
	f, err := os.Open(d.PartialDir(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrNoVolume
	}
	if err != nil {
		return nil, err
	}
	switch err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		err = ErrReceiving
	case err == nil && !isAt(f, d.PartialDir(name)): // the last holder renamed or removed it
		err = ErrNoVolume
	case err == nil:
		return f, nil
	}
	f.Close()
	return nil, err
}

// isAt reports whether path still names the open file.
func isAt(f *os.File, path string) bool {
	open, err := f.Stat()
	named, namedErr := os.Stat(path)
	return err == nil && namedErr == nil && os.SameFile(open, named)
}

// RemovePartial deletes a volume's partial copy. It fails as LockPartial does.
func (d *Dir) RemovePartial(name string) error {
	lock, err := d.LockPartial(name)
	if err == nil {
		defer lock.Close()
		err = errors.Join(RemoveTree(d.PartialDir(name)), d.syncVolumeNames())
	}
	if err != nil {
		return fmt.Errorf("remove %s%s: %w", PartialPrefix, name, err)
	}
	return nil
}
