package hostsim

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// node is a file, link or directory. It is never changed. Trees share the nodes that they have in
// common, as snapshots share extents.
type node struct {
	kind    uint8 // as in a directory's entry
	data    string
	entries map[string]*node
	subvolume
}

// subvolume is zero for an ordinary directory.
type subvolume struct {
	id       string // a received snapshot has that of the original
	received bool
	readOnly bool
	created  time.Time
	changed  uint64
	logged   bool // it has synced writes that changed does not count
}

func emptyDir() *node { return &node{kind: unix.DT_DIR} }

func (n *node) isDir() bool { return n != nil && n.kind == unix.DT_DIR }

// at returns nil if nothing is at a relative path.
func (n *node) at(path string) *node {
	for name := range strings.SplitSeq(path, "/") {
		if n != nil && name != "" {
			n = n.entries[name]
		}
	}
	return n
}

// with returns the tree that has another node at a path, whose directory exists; nil removes it.
func (n *node) with(path string, other *node) *node {
	if path == "" {
		return other
	}
	name, rest, _ := strings.Cut(path, "/")
	next := &node{kind: unix.DT_DIR, entries: make(map[string]*node, len(n.entries)+1), subvolume: n.subvolume}
	maps.Copy(next.entries, n.entries)
	if next.entries[name] = n.entries[name].with(rest, other); next.entries[name] == nil {
		delete(next.entries, name)
	}
	return next
}

func (n *node) as(s subvolume) *node {
	return &node{kind: unix.DT_DIR, entries: n.entries, subvolume: s}
}

// walk visits a tree in the order of its names.
func (n *node) walk(path string, visit func(string, *node)) {
	if n == nil {
		return
	}
	visit(path, n)
	for _, name := range slices.Sorted(maps.Keys(n.entries)) {
		n.entries[name].walk(path+"/"+name, visit)
	}
}

// The functions below bypass package os, which makes three times as many system calls.

type entry struct {
	name  string
	kind  uint8
	inode uint64
}

func lookUp(path string) (e entry, sizeBytes int64, err error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return e, 0, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return entry{kind: uint8(st.Mode >> 12), inode: st.Ino}, st.Size, nil
}

// readFile returns nothing for a path that a program has just removed.
func readFile(path string, buffer []byte) (all []byte) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	for {
		n, _ := unix.Read(fd, buffer)
		if all = append(all, buffer[:max(n, 0)]...); n < len(buffer) {
			return all
		}
	}
}

// list reads until the end is confirmed, because a signal cuts getdents short.
func list(dir string, buffer []byte) (found []entry) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	for {
		n, _ := unix.Getdents(fd, buffer)
		if n <= 0 {
			return found
		}
		for rest := buffer[:n]; len(rest) > 0; rest = rest[binary.NativeEndian.Uint16(rest[16:]):] { // struct linux_dirent64
			if name := unix.ByteSliceToString(rest[19:]); name != "." && name != ".." {
				found = append(found, entry{name, rest[18], binary.NativeEndian.Uint64(rest)})
			}
		}
	}
}

func writeFile(path, data string) error {
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC|unix.O_CLOEXEC, 0o644)
	if err == nil {
		_, err = unix.Write(fd, []byte(data))
		unix.Close(fd)
	}
	if err != nil {
		return &fs.PathError{Op: "write", Path: path, Err: err}
	}
	return nil
}

// remove deletes a tree, at little cost if it is as expected.
func remove(path string, expected *node) error {
	flags := 0
	if expected.isDir() {
		flags = unix.AT_REMOVEDIR
	}
	for name, n := range expected.entries {
		if err := remove(path+"/"+name, n); err != nil {
			return err
		}
	}
	if unix.Unlinkat(unix.AT_FDCWD, path, flags) == nil {
		return nil
	}
	return os.RemoveAll(path)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
