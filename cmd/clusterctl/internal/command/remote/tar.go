package remote

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// pack writes a file, or a directory with all that is in it, as a tar archive in which it is
// called name. Everything in the archive belongs to root. With the name . it holds the
// directory's contents. Sockets are left out, and passed to skipped.
func pack(ctx context.Context, w io.Writer, from, name string, skipped func(file string)) error {
	p := filetree.NewPacker(w)
	p.Links = nil // the target may span several mounts
	err := filetree.Walk(ctx, from, func(e filetree.Entry) error {
		e.Name = path.Join(name, e.Name)
		switch {
		case e.Name == ".":
			return nil // the target directory already exists, with its own owner and mode
		case e.Kind() == unix.S_IFSOCK:
			skipped(e.Path) // it is useless without its program
			return nil
		}
		h, err := p.Header(e, nil)
		if err != nil {
			return err
		}
		h.Uid, h.Gid = 0, 0
		h.Format = tar.FormatUnknown // the oldest that fits, for whichever tar the unit has
		return p.Add(ctx, e, h, filetree.Growth)
	})
	closeErr := p.Close() // the files before an error arrive whole
	return cmp.Or(err, closeErr)
}

// unpack writes a tar archive to a local file or directory. Everything in the archive must be
// called name or be below it. The archive can't reach anything else, which matters because
// the program that packs it is the unit's own. Devices and pipes in it are left out, and passed
// to skipped.
func unpack(r io.Reader, name, as string, skipped func(file string)) error {
	u := &unpacking{archive: tar.NewReader(r), name: path.Clean("/" + name), as: filepath.Base(as), modes: map[string]fs.FileMode{}, skipped: skipped}
	parent := filepath.Dir(as)
	if name == "." {
		if err := os.MkdirAll(as, 0o755); err != nil {
			return err
		}
		parent, u.as = as, "."
	}
	var err error
	if u.root, err = os.OpenRoot(parent); err != nil {
		return err
	}
	defer u.root.Close()
	for err == nil {
		err = u.next()
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	for _, file := range slices.Backward(slices.Sorted(maps.Keys(u.modes))) { // a directory's contents before the directory
		if err := u.root.Chmod(file, u.modes[file]); err != nil {
			return err
		}
	}
	_, err = io.Copy(io.Discard, r) // archives are padded
	return errors.Join(err, atomicfile.SyncFS(parent))
}

type unpacking struct {
	archive *tar.Reader
	root    *os.Root
	name    string                 // of the archive's top, with a slash before it
	as      string                 // its local name
	modes   map[string]fs.FileMode // of directories, applied once they are filled
	skipped func(string)
}

// next unpacks one file; io.EOF: there is none.
func (u *unpacking) next() error {
	header, err := u.archive.Next()
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	file, err := u.place(header.Name)
	if err == nil {
		err = u.unpack(header, file)
	}
	if err != nil {
		return fmt.Errorf("unpack %s: %w", header.Name, err)
	}
	return nil
}

// place is where a file of the archive goes. No link of the archive's own is followed on the
// way: it could lead to other files outside the copy.
func (u *unpacking) place(name string) (string, error) {
	below, err := filepath.Rel(u.name, path.Clean("/"+name))
	if err != nil || !filepath.IsLocal(below) {
		return "", errors.New("it is outside the requested path")
	}
	file := filepath.Join(u.as, below)
	for dir := filepath.Dir(file); dir != "."; dir = filepath.Dir(dir) {
		if info, err := u.root.Lstat(dir); err != nil {
			return "", err
		} else if !info.IsDir() {
			return "", fmt.Errorf("%s is not a directory", dir)
		}
	}
	return file, nil
}

func (u *unpacking) unpack(header *tar.Header, file string) error {
	mode := header.FileInfo().Mode().Perm()
	if header.Typeflag == tar.TypeDir {
		if file == "." {
			return nil // it was there before
		}
		u.modes[file] = mode
		if info, err := u.root.Lstat(file); err == nil && info.IsDir() {
			return nil
		}
		return u.root.Mkdir(file, 0o700)
	}
	top := file == u.as
	if !slices.Contains([]byte{tar.TypeReg, tar.TypeSymlink, tar.TypeLink}, header.Typeflag) {
		if top {
			return fmt.Errorf("it is %s, which is not copied; to read from it: clusterctl exec UNIT cat PATH", kindOf(header.FileInfo().Mode()))
		}
		u.skipped(header.Name)
		return nil
	}
	switch old, err := u.root.Lstat(file); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case old.Mode().IsRegular() || old.Mode()&fs.ModeSymlink != 0 && header.Typeflag == tar.TypeSymlink && (!top || u.leadsTo(file, header.Linkname)):
		if err := u.root.Remove(file); err != nil {
			return err
		}
	case top && header.Typeflag == tar.TypeReg && mayWriteTo(u.root.Name(), old.Mode()):
		return writeTo(filepath.Join(u.root.Name(), file), u.archive)
	default:
		return notReplaced(filepath.Join(u.root.Name(), file), kindOf(old.Mode()))
	}
	switch header.Typeflag {
	case tar.TypeReg:
		f, err := u.root.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, u.archive)
		return errors.Join(err, f.Chmod(mode), f.Close(), u.root.Chtimes(file, header.ModTime, header.ModTime))
	case tar.TypeSymlink:
		return u.root.Symlink(header.Linkname, file)
	}
	to, err := u.place(header.Linkname)
	if err != nil {
		return err
	}
	return u.root.Link(to, file)
}

func (u *unpacking) leadsTo(link, target string) bool {
	is, err := u.root.Readlink(link)
	return err == nil && is == target
}

// mayWriteTo says whether a copy is written to a target in dir that is no plain file. Links are
// followed only if they are the system's, such as /dev/stdout: an earlier copy may have made
// another one, to let the unit write anywhere.
func mayWriteTo(dir string, mode fs.FileMode) bool {
	if mode&fs.ModeSymlink != 0 {
		dir, _ = filepath.Abs(dir)
		return dir == "/dev" || dir == "/dev/fd" || strings.HasPrefix(dir, "/proc/")
	}
	return mode&(fs.ModeDevice|fs.ModeNamedPipe) != 0
}

// writeTo writes to a device or pipe. It appends if that turns out to be a plain file, as
// /dev/stdout may be: the shell has emptied it, or was told not to.
func writeTo(file string, content io.Reader) error {
	how := os.O_WRONLY
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		how |= os.O_APPEND
	}
	f, err := os.OpenFile(file, how, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

func notReplaced(file, kind string) error {
	return fmt.Errorf("%q is %s, which cp does not replace; remove it first, or name another target", file, kind)
}

func kindOf(mode fs.FileMode) string {
	switch {
	case mode.IsDir():
		return "a directory"
	case mode&fs.ModeSymlink != 0:
		return "a symbolic link"
	case mode&fs.ModeDevice != 0:
		return "a device"
	case mode&fs.ModeNamedPipe != 0:
		return "a pipe"
	}
	return "a special file"
}
