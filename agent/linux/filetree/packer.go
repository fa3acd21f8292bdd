package filetree

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The prefixes of the PAX records that hold extended attributes.
const (
	AttributeRecord    = "SCHILY.xattr."   // GNU tar's and star's
	HexAttributeRecord = "CLUSTERD.xattr." // for a name with "=", which a record's key can't have
)

// Tolerance says how a file may change while it is packed. Its entry always has the size that
// the file had when it was opened.
type Tolerance int

const (
	NoChange  Tolerance = iota // a torn copy is an error
	Growth                     // only a file that shrinks is an error
	AnyChange                  // the rest of a file that shrinks is written as zeros
)

// Packer writes files as a tar archive, with numeric owners. Until Close the archive lacks its
// end marker, by which a receiver can tell that it is incomplete.
type Packer struct {
	*tar.Writer
	Links HardLinks // set it to nil to give each name of a file its own content

	out    *bufio.Writer
	buffer []byte
}

// NewPacker begins an archive.
func NewPacker(w io.Writer) *Packer {
	out := bufio.NewWriterSize(w, 1<<18)
	return &Packer{tar.NewWriter(out), HardLinks{}, out, make([]byte, 2*attributeMax)}
}

// Close completes the archive.
func (p *Packer) Close() error { return cmp.Or(p.Writer.Close(), p.out.Flush()) }

// Header describes a file with the named attributes, but without its size. A socket, for which
// tar has no type, is described as a pipe.
func (p *Packer) Header(e Entry, attributes []string) (h *tar.Header, err error) {
	h = &tar.Header{
		Format: tar.FormatPAX, Name: e.Name, Mode: int64(e.Stat.Mode & 0o7777), Uid: int(e.Stat.Uid), Gid: int(e.Stat.Gid),
		ModTime: time.Unix(e.Stat.Mtim.Unix()), PAXRecords: map[string]string{},
	}
	if first := p.Links.First(e); first != "" {
		h.Typeflag, h.Linkname = tar.TypeLink, first
		return h, nil
	}
	for _, name := range attributes {
		n, err := unix.Lgetxattr(e.Path, name, p.buffer[:attributeMax])
		if err != nil {
			return nil, fmt.Errorf("read its attribute %q: %w", name, err)
		}
		key := AttributeRecord + name
		if strings.Contains(name, "=") {
			key = HexAttributeRecord + hex.EncodeToString([]byte(name))
		}
		h.PAXRecords[key] = string(p.buffer[:n])
	}
	switch e.Kind() {
	case unix.S_IFREG:
		h.Typeflag = tar.TypeReg
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
		h.Linkname, err = os.Readlink(e.Path)
	case unix.S_IFIFO, unix.S_IFSOCK:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFCHR:
		h.Typeflag = tar.TypeChar
	case unix.S_IFBLK:
		h.Typeflag = tar.TypeBlock
	}
	if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
		h.Devmajor, h.Devminor = int64(unix.Major(uint64(e.Stat.Rdev))), int64(unix.Minor(uint64(e.Stat.Rdev)))
	}
	return h, err
}

// Add writes a header, and a regular file's content with its holes as zeros. If the file can't
// be opened, nothing is written.
func (p *Packer) Add(ctx context.Context, e Entry, h *tar.Header, tolerate Tolerance) error {
	if h.Typeflag != tar.TypeReg {
		return p.WriteHeader(h)
	}
	f, err := e.Open()
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h.Size, h.ModTime = info.Size(), info.ModTime()
	if err := p.WriteHeader(h); err != nil {
		return err
	}
	for left := h.Size; left > 0; left -= int64(len(p.buffer)) {
		chunk := p.buffer[:min(left, int64(len(p.buffer)))]
		n, err := f.ReadAt(chunk, h.Size-left)
		if err == io.EOF && tolerate != AnyChange {
			return errChanged(e)
		} else if err != nil && err != io.EOF {
			return err
		}
		clear(chunk[n:])
		if _, err := p.Write(chunk); err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	if tolerate != NoChange {
		return nil
	}
	info, err = f.Stat()
	if err == nil && (info.Size() != h.Size || !info.ModTime().Equal(h.ModTime)) {
		return errChanged(e)
	}
	return err
}

func errChanged(e Entry) error {
	return fmt.Errorf("%s has changed while it was read; stop the program that writes to it", e.Path)
}
