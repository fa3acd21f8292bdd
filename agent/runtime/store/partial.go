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

// PartialCopies are the directories into which volumes are being copied from other machines.
type PartialCopies struct{ volumes Volumes }

// PartialCopies returns the machine's partial copies of volumes.
func (d *Dir) PartialCopies() PartialCopies { return PartialCopies{volumes: d.Volumes()} }

// List returns the names of the volumes that have a partial copy here, sorted.
func (p PartialCopies) List() ([]string, error) {
	entries, err := os.ReadDir(p.volumes.Entry(""))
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

// Dir is where the partial copy of a volume is, or would be.
func (p PartialCopies) Dir(name string) string { return p.volumes.Entry(PartialPrefix + name) }

// Lock locks a volume's partial copy until the file is closed. The error is
// ErrReceiving if another process has the lock, and ErrNoVolume if there is no copy.
func (p PartialCopies) Lock(name string) (*os.File, error) {
	if !ValidName(name) {
		return nil, ErrNoVolume
	}
	f, err := os.Open(p.Dir(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrNoVolume
	}
	if err != nil {
		return nil, err
	}
	switch err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		err = ErrReceiving
	case err == nil && !isAt(f, p.Dir(name)): // the last holder renamed or removed it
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

// Remove deletes a volume's partial copy. It fails as Lock does.
func (p PartialCopies) Remove(name string) error {
	lock, err := p.Lock(name)
	if err == nil {
		defer lock.Close()
		err = errors.Join(RemoveTree(p.Dir(name)), p.volumes.syncNames())
	}
	if err != nil {
		return fmt.Errorf("remove %s%s: %w", PartialPrefix, name, err)
	}
	return nil
}
