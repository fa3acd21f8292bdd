package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// A bound directory's content is put together inside it. A later start discards the first of these,
// and finishes the second. Containers can write there, so neither is followed if it is a link.
const (
	boundCopying = "/.nsrun-copying"
	boundCopied  = "/.nsrun-copied"
)

// FillBound is Fill for a directory of the machine, which is not ours to replace, and may be a mount point.
func (d *Dir) FillBound(dir string, c Content) error {
	empty, err := isEmpty(dir)
	if errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	begun := unix.Access(dir+boundCopying, unix.F_OK) == nil || unix.Access(dir+boundCopied, unix.F_OK) == nil
	if err != nil || !empty && !begun {
		return err
	}
	if err := d.makeDirs(); err != nil {
		return err
	}
	// With d.Lock, a long copy would delay the starts of all containers.
	unlock, err := kvfile.Lock(filepath.Join(d.run, "fill-lock"), unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer unlock()
	if err := os.RemoveAll(dir + boundCopying); err != nil {
		return err
	}
	if err := d.filler(c).stage(dir, c); err != nil {
		return errors.Join(err, os.RemoveAll(dir+boundCopying))
	}
	return moveCopiedUp(dir)
}

// stage makes boundCopied in an empty directory, which gets the content's owner and mode.
func (f filler) stage(dir string, c Content) error {
	if empty, err := isEmpty(dir); err != nil || !empty {
		return err
	}
	from, err := OpenIn(c.Root, filepath.Clean(c.Path), unix.O_RDONLY|unix.O_DIRECTORY)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil
	} else if err != nil {
		return err
	}
	var st unix.Stat_t
	var to int
	if err = errors.Join(unix.Fstat(from, &st), os.Mkdir(dir+boundCopying, 0o700)); err == nil {
		to, err = unix.Open(dir+boundCopying, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		unix.Close(from)
		return err
	}
	if err := f.dir(from, to, 0); err != nil {
		return err
	}
	if err := errors.Join(os.Chown(dir, f.id(st.Uid), f.id(st.Gid)), unix.Chmod(dir, st.Mode&0o7777), atomicfile.SyncFS(dir)); err != nil {
		return err
	}
	return os.Rename(dir+boundCopying, dir+boundCopied)
}

// moveCopiedUp empties boundCopied, if it exists, into its directory. What is already there stays.
func moveCopiedUp(dir string) error {
	copied, err := os.OpenFile(dir+boundCopied, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil
	} else if err != nil {
		return err
	}
	defer copied.Close()
	names, err := copied.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		to := filepath.Join(dir, name)
		if _, err := os.Lstat(to); err == nil { // NFS lacks RENAME_NOREPLACE
			continue
		}
		if err := unix.Renameat(int(copied.Fd()), name, unix.AT_FDCWD, to); err != nil {
			return fmt.Errorf("move %s: %w", name, err)
		}
	}
	return errors.Join(os.RemoveAll(copied.Name()), atomicfile.SyncDir(dir))
}
