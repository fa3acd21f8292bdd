package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// entry is a file of any type in a volume.
type entry struct {
	name string // within the volume; any bytes, and of any length
	path string // for system calls; short, and valid only while the entry is visited
	stat unix.Stat_t
}

func (e entry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

// open opens a regular file or a directory for reading.
func (e entry) open() (*os.File, error) {
	return os.OpenFile(e.path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
}

// pathIn names a file by its open directory. Unlike a full path, this never exceeds PATH_MAX.
func pathIn(dir *os.File, base string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), base)
}

// walk visits dir and everything below it, in lexical order. It passes over files that
// vanish meanwhile.
func walk(ctx context.Context, dir string, visit func(entry) error) error {
	return walkFrom(ctx, entry{name: ".", path: dir + "/."}, visit)
}

func walkFrom(ctx context.Context, e entry, visit func(entry) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := unix.Lstat(e.path, &e.stat); err != nil {
		return withFileName(e.name, ignore(err, fs.ErrNotExist))
	}
	if err := visit(e); err != nil || e.kind() != unix.S_IFDIR {
		return withFileName(e.name, err)
	}
	dir, err := e.open()
	if err != nil {
		return withFileName(e.name, ignore(err, fs.ErrNotExist))
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return withFileName(e.name, ignore(err, fs.ErrNotExist))
	}
	slices.Sort(names)
	for _, base := range names {
		if err := walkFrom(ctx, entry{name: path.Join(e.name, base), path: pathIn(dir, base)}, visit); err != nil {
			return err
		}
	}
	return nil
}

// withFileName puts a file's quoted name before an error, in place of the path that was used.
func withFileName(name string, err error) error {
	switch e := err.(type) {
	case nil:
		return nil
	case *fs.PathError:
		err = e.Err
	case *os.LinkError:
		err = e.Err
	}
	return fmt.Errorf("%q: %w", name, err)
}

func ignore(err error, harmless ...error) error {
	if slices.ContainsFunc(harmless, func(h error) bool { return errors.Is(err, h) }) {
		return nil
	}
	return err
}

// inode identifies a file, whichever of its hard links it is reached by.
type inode struct{ device, number uint64 }

// hardLinks has the first name of each file that has several.
type hardLinks map[inode]string

// first returns the name under which a file was seen before; empty: it is new.
func (l hardLinks) first(e entry) string {
	id := inode{uint64(e.stat.Dev), e.stat.Ino}
	name := l[id]
	if name == "" && e.stat.Nlink > 1 && e.kind() != unix.S_IFDIR {
		l[id] = e.name
	}
	return name
}

// attributeMax is the size limit of Linux for an attribute's value, and for a list of names.
const attributeMax = 64 << 10

// attributeNames lists a file's extended attributes, ACLs and capabilities among them.
func attributeNames(path string) ([]string, error) {
	size, err := unix.Llistxattr(path, nil)
	if err != nil || size == 0 {
		return nil, ignore(err, unix.ENOTSUP)
	}
	names := make([]byte, attributeMax)
	if size, err = unix.Llistxattr(path, names); err != nil {
		return nil, fmt.Errorf("list its attributes: %w", err)
	}
	return strings.FieldsFunc(string(names[:size]), func(r rune) bool { return r == 0 }), nil
}
