package store

import (
	"errors"
	"fmt"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// OpenSubPath opens a directory or file of a volume with O_PATH. Containers may change the
// volume at any time, so the kernel resolves the path, and only the descriptor may be used.
func OpenSubPath(volume, sub string) (fd int, file bool, err error) {
	fail := func(err error) (int, bool, error) {
		return -1, false, fmt.Errorf("open subpath %s of %s: %w", sub, volume, err)
	}
	root, err := unix.Openat2(unix.AT_FDCWD, volume, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return fail(err)
	}
	defer unix.Close(root)
	fd, err = openResolved(root, sub, unix.O_PATH, unix.RESOLVE_BENEATH)
	if errors.Is(err, unix.EXDEV) {
		err = errors.New("a symbolic link in it is absolute or leads out of the volume; remove the link")
	}
	if err != nil {
		return fail(err)
	}
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	file = st.Mode&unix.S_IFMT == unix.S_IFREG
	if err == nil && !file && st.Mode&unix.S_IFMT != unix.S_IFDIR {
		err = errors.New("it is neither a directory nor a regular file; mount the directory that it is in")
	}
	if err != nil {
		unix.Close(fd)
		return fail(err)
	}
	return fd, file, nil
}

// MakeSubPath makes a missing directory of a volume, with the content if that has a Path. The
// directory appears whole or not at all. As with [Dir.Fill], it gets the owner that the volume was made for.
func (d *Dir) MakeSubPath(volume, sub string, c Content) error {
	if err := (placer{d, c.ID}).awaitFilled(volume); err != nil {
		return err
	}
	fd, _, err := OpenSubPath(volume, sub)
	if err == nil {
		return unix.Close(fd)
	}
	if !errors.Is(err, unix.ENOENT) {
		return err
	}
	if err := d.makeSubPath(volume, sub, c); err != nil {
		return fmt.Errorf("make subpath %s of %s: %w", sub, volume, err)
	}
	return atomicfile.SyncFS(volume)
}

func (d *Dir) makeSubPath(volume, sub string, c Content) (err error) {
	// It is put together in the volume, which may be a file system of its own.
	scratch := ".fill." + c.Name
	root, err := d.makeScratch(volume, scratch)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.RemoveAll(scratch), root.Close()) }()
	dir, err := root.OpenFile(scratch, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := d.filler(c).copyContent(c, int(dir.Fd())); err != nil {
		return err
	}
	if err := keepOwner(volume, fmt.Sprintf("/proc/self/fd/%d/.", dir.Fd())); err != nil {
		return err
	}
	if err := root.MkdirAll(path.Dir(sub), 0o755); err != nil {
		return err
	}
	if err := atomicfile.SyncFS(volume); err != nil { // the content before its name
		return err
	}
	unlock, err := d.Lock() // a rename would replace the empty directory of a faster start
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := root.Lstat(sub); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return root.Rename(scratch, sub)
}

// makeScratch opens a volume and makes an empty directory in it. It holds the lock, because
// [Dir.Fill] replaces a volume while that is empty.
func (d *Dir) makeScratch(volume, name string) (*os.Root, error) {
	unlock, err := d.Lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	root, err := os.OpenRoot(volume)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(root.RemoveAll(name), root.Mkdir(name, 0o755)); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return root, nil
}

// copyContent copies content into a directory, which stays open.
func (f filler) copyContent(c Content, dir int) error {
	if c.Path == "" {
		return nil
	}
	from, err := OpenIn(c.Root, path.Clean(c.Path), unix.O_RDONLY|unix.O_DIRECTORY)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	to, err := unix.FcntlInt(uintptr(dir), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		unix.Close(from)
		return err
	}
	return f.dir(from, to, 0)
}
