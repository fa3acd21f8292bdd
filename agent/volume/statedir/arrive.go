package statedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Resolve returns where a unit finds the data that a volume's name stands for, through any link; empty
// if there is no such directory.
func (d Dirs) Resolve(volume string) (string, error) {
	p, isState := d.placesOf(volume)
	if !isState {
		return "", fmt.Errorf("%s does not stand for a StateDirectory=", volume)
	}
	for _, place := range []string{p.public, p.private} {
		if _, err := os.Lstat(place); !errors.Is(err, os.ErrNotExist) {
			return filepath.EvalSymlinks(place)
		}
	}
	return "", nil
}

// IsPrivate says that a result of [Dirs.Resolve] is in the place for units with DynamicUser=.
func (d Dirs) IsPrivate(dir string) bool { return strings.HasPrefix(dir, d.privateDir()+"/") }

// reserveMaxBytes is the most that a new directory leaves free on its disk, as a volume does.
const reserveMaxBytes = 256 << 20

// Parent is the directory in which [Dirs.Install] makes a mount's directory.
func (d Dirs) Parent(m Mount) string { return filepath.Dir(d.point(m)) }

// Install has fill make a directory of about this size, and then puts it in its place in one step. It
// returns the new names of the earlier data that was in the way.
func (d Dirs) Install(m Mount, bytes int64, fill func(dir string) error) (kept []string, err error) {
	if err := d.makeParent(m); err != nil {
		return nil, err
	}
	parent := d.Parent(m)
	staging := filepath.Join(parent, ".arriving."+m.Volume)
	if err := os.RemoveAll(staging); err != nil {
		return nil, err
	}
	if err := checkSpace(parent, bytes); err != nil {
		return nil, err
	}
	defer os.RemoveAll(staging) // the next attempt removes what stays
	staged := filepath.Join(staging, "data")
	if err := os.MkdirAll(staged, 0o700); err != nil {
		return nil, err
	}
	if err := fill(staged); err != nil {
		return nil, err
	}
	place, kept, err := d.prepare(m)
	if err == nil {
		err = os.Rename(staged, place)
	}
	if err != nil {
		return kept, err
	}
	_ = d.claimInstalled(m.Volume)        // without a claim, the directory only outlasts the unit's stay
	return kept, atomicfile.SyncFS(place) // the other machine is about to delete its copy
}

func checkSpace(dir string, bytes int64) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return err
	}
	blockBytes := int64(st.Bsize)
	reserve := min(int64(st.Blocks)*blockBytes/50, reserveMaxBytes)
	if free := int64(st.Bavail)*blockBytes - reserve; bytes > max(free, 0) {
		return fmt.Errorf("it needs %d MiB, and %d MiB are free", bytes>>20+1, max(free, 0)>>20)
	}
	return nil
}
