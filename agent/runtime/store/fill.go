package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// fillName is where in a container's directory a volume's content is put together.
const fillName = "fill"

// fillDepthMax bounds how deep a directory of an image is copied: each level
// holds two descriptors open.
const fillDepthMax = 200

// filler copies a directory of an image into a volume. It follows no link and
// makes no device: the image is untrusted.
type filler struct {
	base  uint32 // what the container's id 0 is outside; ids are mapped back with it
	count uint32 // how many ids it has; 0: ids are the same in and out

	volumes placer
	layers  []string
}

// Content is what a volume may begin with: a directory of its container's image.
type Content struct {
	Name, ID string   // of the container
	Root     int      // descriptor of its root
	Path     string   // in there
	IDs      uint32   // first id of its range, if those of its files are mapped
	Layers   []string // of its image
}

// Fill copies content into a volume, when that is empty, as docker does with named
// volumes: the image's files, and whom they and the directory belong to. Everything is there
// when it returns, whichever process copied it; see placer. When the root has nothing there,
// or another start is faster, nothing happens.
func (d *Dir) Fill(volume string, c Content) error {
	scratch := d.Container(c.Name) + "/" + fillName
	if strings.HasPrefix(volume, d.Volumes().PoolDir()+"/") { // that is another file system
		scratch = filepath.Join(filepath.Dir(volume), ".fill."+c.Name)
	}
	return d.filler(c).fillVolume(c.Root, c.Path, volume, scratch)
}

func (d *Dir) filler(c Content) filler {
	f := filler{volumes: placer{d, c.ID}, layers: c.Layers}
	if c.IDs != 0 {
		f.base, f.count = c.IDs, IDsPerContainer
	}
	return f
}

// fillVolume is Fill. scratch is where the content is put together, on the same file
// system.
func (f filler) fillVolume(root int, target, volume, scratch string) error {
	empty, err := isEmpty(volume)
	if err != nil {
		return err
	}
	if !empty {
		return f.volumes.awaitFilled(volume)
	}
	from, err := OpenIn(root, filepath.Clean(target), unix.O_RDONLY|unix.O_DIRECTORY)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := os.RemoveAll(scratch); err != nil {
		unix.Close(from)
		return err
	}
	if err := unix.Mkdir(scratch, 0o700); err != nil {
		unix.Close(from)
		return err
	}
	to, err := unix.Open(scratch, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		unix.Close(from)
		return err
	}
	if err := cmp.Or(f.dir(from, to, 0), keepOwner(volume, scratch)); err != nil {
		return errors.Join(err, os.RemoveAll(scratch))
	}
	// The volume is filled only once, so a power cut must not leave it with empty files. Every
	// start would pay for a copy without files, and for a volume that is only this container's.
	noFiles, err := isEmpty(scratch)
	durable := !noFiles && !Anonymous(filepath.Base(volume))
	if name := filepath.Base(volume); err == nil && durable && implicit.Is(name) {
		err = f.volumes.dir.Volumes().noteShipped(name, scratch, f.layers)
	}
	if err == nil && durable {
		err = atomicfile.SyncFS(scratch)
	}
	if err == nil {
		err = f.volumes.place(scratch, volume)
	}
	if err == nil && durable {
		err = atomicfile.SyncFS(volume)
	}
	if errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EEXIST) {
		err = nil
	} else if err == nil {
		return nil
	}
	return errors.Join(err, os.RemoveAll(scratch))
}

// keepOwner gives the copy the user and group that the volume was made for, where it has any
// other than ours: they count for more than the image's.
func keepOwner(volume, scratch string) error {
	var st unix.Stat_t
	if err := unix.Stat(volume, &st); err != nil {
		return err
	}
	uid, gid := -1, -1
	if int(st.Uid) != os.Geteuid() {
		uid = int(st.Uid)
	}
	if int(st.Gid) != os.Getegid() {
		gid = int(st.Gid)
	}
	if uid < 0 && gid < 0 {
		return nil
	}
	return os.Lchown(scratch, uid, gid)
}

// placer makes a copy the content of a volume, for the container with an id. The
// copy takes the volume's place, whole or not at all, unless another container
// has that mounted: what that one wrote from then on would be lost. In that case the
// files are moved one by one, under the lock. Until all are there the copy has a
// name that tells later starts so: they wait, or finish the job if we are killed.
type placer struct {
	dir *Dir
	id  string
}

// filling is the name of a copy that is being moved into a volume file by file. No
// volume has such a name.
func filling(volume string) string {
	return filepath.Join(filepath.Dir(volume), ".filling."+filepath.Base(volume))
}

// place does the placing. A volume that is no longer empty gives ENOTEMPTY. A
// container that is about to mount it has its record already.
func (p placer) place(scratch, volume string) error {
	unlock, err := p.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := moveInto(filling(volume), volume); err != nil {
		return err
	}
	all, err := p.dir.List()
	if err != nil {
		return err
	}
	bound := func(v Volume) bool { return v.Source == volume }
	for _, c := range all {
		if c.ID != p.id && c.Live != nil && slices.ContainsFunc(c.Volumes, bound) {
			switch empty, err := isEmpty(volume); {
			case err != nil:
				return err
			case !empty:
				return unix.ENOTEMPTY
			}
			if err := unix.Rename(scratch, filling(volume)); err != nil {
				return err
			}
			return moveInto(filling(volume), volume)
		}
	}
	return unix.Rename(scratch, volume)
}

// awaitFilled is for a volume that isn't empty: it returns once nobody is filling it.
func (p placer) awaitFilled(volume string) error {
	if unix.Access(filling(volume), unix.F_OK) != nil {
		return nil // it is there before the first of its files is in the volume
	}
	unlock, err := p.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	return moveInto(filling(volume), volume)
}

// moveInto makes a directory like another one and moves the other's content into
// it, if the other exists. What is already in the target stays.
func moveInto(from, to string) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Stat(from, &st); err != nil {
		return err
	}
	fd, err := unix.Open(to, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := (filler{}).copyMetadata(fd, &st); err != nil { // before there is something to keep from others
		return err
	}
	for _, e := range entries {
		err := unix.Renameat2(unix.AT_FDCWD, filepath.Join(from, e.Name()), fd, e.Name(), unix.RENAME_NOREPLACE)
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("move %s: %w", e.Name(), err)
		}
	}
	return errors.Join(filler{}.copyMetadata(fd, &st), os.RemoveAll(from)) // the time has changed by now
}

func isEmpty(dir string) (bool, error) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(fd)
	for buf := make([]byte, 1024); ; {
		n, err := unix.ReadDirent(fd, buf)
		if err != nil {
			return false, &os.PathError{Op: "read", Path: dir, Err: err}
		}
		if _, names, _ := unix.ParseDirent(buf[:n], 1, nil); names > 0 || n == 0 {
			return names == 0, nil
		}
	}
}

// dir copies one directory and what is in it; it closes both.
func (f filler) dir(from, to, depth int) error {
	source, dest := os.NewFile(uintptr(from), ""), os.NewFile(uintptr(to), "")
	defer source.Close()
	defer dest.Close()
	if depth > fillDepthMax {
		return fmt.Errorf("directories are deeper than %d", fillDepthMax)
	}
	var own unix.Stat_t
	if err := unix.Fstat(from, &own); err != nil {
		return err
	}
	names, err := source.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := f.entry(from, to, name, depth); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return f.copyMetadata(to, &own)
}

func (f filler) entry(from, to int, name string, depth int) error {
	var st unix.Stat_t
	if err := unix.Fstatat(from, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
		if err := unix.Mkdirat(to, name, 0o700); err != nil {
			return err
		}
		source, err := unix.Openat(from, name, flags, 0)
		if err != nil {
			return err
		}
		dest, err := unix.Openat(to, name, flags, 0)
		if err != nil {
			unix.Close(source)
			return err
		}
		return f.dir(source, dest, depth+1)
	case unix.S_IFREG:
		return f.file(from, to, name, &st)
	case unix.S_IFLNK:
		buf := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(from, name, buf)
		if err != nil {
			return err
		}
		if err := unix.Symlinkat(string(buf[:n]), to, name); err != nil {
			return err
		}
		return unix.Fchownat(to, name, f.id(st.Uid), f.id(st.Gid), unix.AT_SYMLINK_NOFOLLOW)
	}
	return nil // a device, a socket, a pipe: nothing to keep
}

func (f filler) file(from, to int, name string, st *unix.Stat_t) error {
	in, err := unix.Openat(from, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	source := os.NewFile(uintptr(in), name)
	defer source.Close()
	out, err := unix.Openat(to, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	dest := os.NewFile(uintptr(out), name)
	_, err = io.Copy(dest, source)
	if err == nil {
		err = f.copyMetadata(out, st)
	}
	return errors.Join(err, dest.Close())
}

// copyMetadata gives a copy the owner, mode and time of its original.
func (f filler) copyMetadata(fd int, st *unix.Stat_t) error {
	if err := unix.Fchown(fd, f.id(st.Uid), f.id(st.Gid)); err != nil {
		return err
	}
	if err := unix.Fchmod(fd, st.Mode&0o7777); err != nil {
		return err
	}
	at := unix.NsecToTimeval(st.Mtim.Nano())
	return unix.Futimes(fd, []unix.Timeval{at, at})
}

// id maps a container's id, as seen from outside, to the id inside:
// that is what is stored on disk.
func (f filler) id(outside uint32) int {
	if f.count > 0 && outside >= f.base && outside-f.base < f.count {
		return int(outside - f.base)
	}
	return int(outside)
}
