package provision

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// content is what a seed has, besides the directory itself.
type content struct {
	files   int // of all types
	bytes   uint64
	sockets []string // left out: they are useless without their programs
}

// entry is a file of a seed.
type entry struct {
	fs.FileInfo
	path string // local
	name string // in the volume
}

// walk visits the directory, and then all that the volume gets of it. Dir and Only may be symbolic
// links, as the source of a bind mount may; links below are not followed.
func (s Seed) walk(ctx context.Context, visit func(entry) error) error {
	root, err := filepath.EvalSymlinks(s.Dir)
	if err != nil {
		return err
	}
	return filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		name, _ := filepath.Rel(root, path) // both are absolute
		left := slices.ContainsFunc(s.Except, func(other string) bool { return filepath.Clean(other) == name })
		switch {
		case left && info != nil && info.IsDir():
			return fs.SkipDir
		case left:
			return nil
		case err != nil:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case name == "." && !info.IsDir():
			return fmt.Errorf("%s is not a directory", path)
		}
		if err := visit(entry{info, path, name}); err != nil || s.Only == "" {
			return err
		}
		path = filepath.Join(root, s.Only)
		if info, err = os.Stat(path); err != nil {
			return err
		}
		return cmp.Or(visit(entry{info, path, s.Only}), fs.SkipAll)
	})
}

// survey measures a seed, and returns an error if a file of it can't be read.
func (s Seed) survey(ctx context.Context) (c content, err error) {
	err = s.walk(ctx, func(e entry) error {
		if e.Mode()&fs.ModeSocket != 0 {
			c.sockets = append(c.sockets, e.name)
		} else if e.name != "." {
			c.files++
		}
		if !e.Mode().IsRegular() {
			return nil
		}
		c.bytes += uint64(e.Size())
		f, err := os.Open(e.path)
		if err != nil {
			return err
		}
		return f.Close()
	})
	return c, err
}

// pack writes a seed as a tar archive. After an error the archive has no end marker, so that no
// machine takes it for complete.
func (s Seed) pack(ctx context.Context, w io.Writer) error {
	buffered := bufio.NewWriterSize(w, 1<<18)
	p := packer{tar.NewWriter(buffered), map[[2]uint64]string{}}
	if err := s.walk(ctx, p.add); err != nil {
		return err
	}
	return cmp.Or(p.archive.Close(), buffered.Flush())
}

type packer struct {
	archive *tar.Writer
	linked  map[[2]uint64]string // the first name of each file that has several, by device and inode
}

func (p packer) add(e entry) (err error) {
	var target string
	switch e.Mode().Type() {
	case fs.ModeSocket:
		return nil
	case fs.ModeSymlink:
		if target, err = os.Readlink(e.path); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(e.FileInfo, target)
	if err != nil {
		return fmt.Errorf("%s: %w", e.path, err)
	}
	h.Name, h.Uname, h.Gname = filepath.ToSlash(e.name), "", ""
	if stat, ok := e.Sys().(*syscall.Stat_t); ok && e.Mode().IsRegular() && stat.Nlink > 1 {
		id := [2]uint64{uint64(stat.Dev), stat.Ino}
		if first, seen := p.linked[id]; seen {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		} else {
			p.linked[id] = h.Name
		}
	}
	if err := p.archive.WriteHeader(h); err != nil || h.Typeflag != tar.TypeReg {
		return err
	}
	return p.copyFile(e)
}

// copyFile refuses a file that changes meanwhile: the volume would keep a torn copy for good.
func (p packer) copyFile(e entry) error {
	f, err := os.Open(e.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(p.archive, io.LimitReader(f, e.Size())); err != nil {
		return err
	}
	now, err := f.Stat()
	if err == nil && (now.Size() != e.Size() || !now.ModTime().Equal(e.ModTime())) {
		return fmt.Errorf("%s has changed while it was read; stop the program that writes to it", e.path)
	}
	return err
}
