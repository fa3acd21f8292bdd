package store

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Some images ship code or settings at a VOLUME path. An implicit volume would hide those of every
// later image. So it is renewed with the image, as long as it has nothing but the image's files.
// Files are never merged: those of a database fit only each other.

// shipped records what an image has put into an implicit volume.
type shipped struct {
	layers []string
	sum    string
	size   int // in bytes, with one more for each entry
}

func (s *shipped) fields(c *kvfile.Codec) {
	kvfile.List(c, "layers", &s.layers)
	kvfile.Text(c, "sum", &s.sum)
	kvfile.Int(c, "size", &s.size)
}

// shippedFile is next to the volume. No volume has such a name.
func (vs Volumes) shippedFile(name string) string { return vs.Entry(".shipped." + name) }

// noteShipped records that the content of dir is what an image has for a volume.
func (vs Volumes) noteShipped(name, dir string, layers []string) error {
	s, err := summarize(dir, math.MaxInt)
	if err != nil {
		return err
	}
	s.layers = layers
	return atomicfile.Write(vs.shippedFile(name), kvfile.Encode(s.fields), 0o600)
}

var errWritten = errors.New("a program has written to it")

// RenewImplicit removes an implicit volume that has only the files of another image, so that the
// start fills it again. The error says why the files of that image stay.
func (vs Volumes) RenewImplicit(name string, layers []string) error {
	before, err := vs.readShipped(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || slices.Equal(before.layers, layers) {
		return err
	}
	if err := before.check(vs.Dir(name)); err != nil {
		return err
	}
	return vs.Remove(name)
}

// IsAsShipped says that an implicit volume is known to have nothing but the files of an image.
func (vs Volumes) IsAsShipped(name string) bool {
	before, err := vs.readShipped(name)
	return err == nil && before.check(vs.Dir(name)) == nil
}

func (vs Volumes) readShipped(name string) (s shipped, err error) {
	data, err := kvfile.ReadFile(vs.shippedFile(name))
	if err == nil {
		err = kvfile.Decode(data, s.fields)
	}
	return s, err
}

// check returns an error unless dir still has the recorded content.
func (s *shipped) check(dir string) error {
	now, err := summarize(dir, s.size)
	if err == nil && now.sum != s.sum {
		return errWritten
	}
	return err
}

// summarize hashes names and contents. Owners and modes don't count, since many entry scripts set
// them at each start. It gives up beyond sizeMax, so it never reads a large database.
func summarize(dir string, sizeMax int) (s shipped, err error) {
	root, err := os.OpenRoot(dir) // a running program may swap a directory for a link
	if err != nil {
		return s, err
	}
	defer root.Close()
	sum := fnv.New128a()
	err = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		s.size++
		if !info.IsDir() {
			s.size += int(info.Size())
		}
		if s.size > sizeMax {
			return errWritten
		}
		name := "." + path[len(dir):]
		fmt.Fprintf(sum, "%q %d %d\n", name, info.Mode().Type(), s.size)
		return copyContent(sum, root, name, info)
	})
	s.sum = fmt.Sprintf("%x", sum.Sum(nil))
	return s, err
}

// copyContent writes a file's bytes, or a link's target.
func copyContent(to io.Writer, root *os.Root, name string, info fs.FileInfo) error {
	if info.Mode().Type() == fs.ModeSymlink {
		target, err := root.Readlink(name)
		fmt.Fprint(to, target)
		return err
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	f, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(to, f, info.Size())
	return err
}
