package filetree

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Entry is a file of any type in a tree.
type Entry struct {
	Name string // within the tree; any bytes, and of any length
	Path string // for system calls; valid only while the entry is visited
	Stat unix.Stat_t
}

// Lstat fills in Stat.
func (e *Entry) Lstat() error {
	for {
		switch err := unix.Lstat(e.Path, &e.Stat); err {
		case nil:
			return nil
		case unix.EINTR: // on FUSE and CIFS
		default:
			return &fs.PathError{Op: "lstat", Path: e.Path, Err: err}
		}
	}
}

// Kind returns the file's type, such as S_IFDIR.
func (e Entry) Kind() uint32 { return uint32(e.Stat.Mode) & unix.S_IFMT }

// Open opens a regular file or a directory for reading.
func (e Entry) Open() (*os.File, error) {
	return os.OpenFile(e.Path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
}

// attributeMax is the size limit of Linux for an attribute's value, and for a list of names.
const attributeMax = 64 << 10

// Attributes lists the file's extended attributes, ACLs and capabilities among them.
func (e Entry) Attributes() ([]string, error) {
	size, err := unix.Llistxattr(e.Path, nil)
	hasNone := err == unix.ENOTSUP || err == unix.ENODATA // CIFS and FUSE can answer with the second
	if hasNone || err == nil && size == 0 {
		return nil, nil
	}
	names := make([]byte, attributeMax)
	if size, err = unix.Llistxattr(e.Path, names); err != nil {
		return nil, fmt.Errorf("list its attributes: %w", err)
	}
	return strings.FieldsFunc(string(names[:size]), func(r rune) bool { return r == 0 }), nil
}

// inode identifies a file, whichever of its hard links it is reached by.
type inode struct{ device, number uint64 }

func (e Entry) inode() inode { return inode{uint64(e.Stat.Dev), e.Stat.Ino} }

// HardLinks has the first name of each file that has several. With nil, every file is new.
type HardLinks map[inode]string

// First returns the name under which a file was seen before; empty: it is new.
func (l HardLinks) First(e Entry) string {
	if l == nil || e.Stat.Nlink <= 1 || e.Kind() == unix.S_IFDIR {
		l.Forget(e) // it may have the number of a removed file
		return ""
	}
	name := l[e.inode()]
	if name == "" {
		l[e.inode()] = e.Name
	}
	return name
}

// Forget makes the file's next name its first.
func (l HardLinks) Forget(e Entry) { delete(l, e.inode()) }
