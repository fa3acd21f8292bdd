package volume

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/api"
)

// A volume travels as a tar archive, with what tar doesn't know in records of our own. Its
// last entry holds the checksums of the files' contents.
const (
	sumsEntry    = "/sums"           // no file has such a name: names are relative
	sameRecord   = "CLUSTERD.same"   // the receiver has this file's content
	dataRecord   = "CLUSTERD.data"   // where in a file with holes its data is
	sizeRecord   = "CLUSTERD.size"   // of a file with holes, or of which a part comes
	keptRecord   = "CLUSTERD.kept"   // how many of the first bytes the receiver has
	socketRecord = "CLUSTERD.socket" // the entry is a socket, though its type says pipe
	xattr        = "SCHILY.xattr."   // GNU tar's and star's
	xattrInHex   = "CLUSTERD.xattr." // for a name with "=", which a record's key can't have
	piecesMax    = 10_000            // in one entry; a file with more has several entries
)

// keyOf is a file's name as it stands in JSON, which can't hold all bytes.
func keyOf(format api.VolumeFormat, name string) string {
	if format < api.VolumeFormat2 {
		return string([]rune(name)) // as encoding/json mangles it
	}
	return url.PathEscape(name)
}

// beyondFormat1 says why a receiver of the first format can't take a file; empty: it can.
func beyondFormat1(e entry, attributes []string) string {
	switch {
	case e.kind() == unix.S_IFCHR || e.kind() == unix.S_IFBLK:
		return "is a device node"
	case e.kind() == unix.S_IFREG && !utf8.ValidString(e.name):
		return "has a name that is not UTF-8"
	case len(e.name) > unix.PathMax-512: // it puts the path of the partial copy before it
		return "has a very long path"
	case len(attributes) > 0 && e.kind() != unix.S_IFREG && e.kind() != unix.S_IFDIR && !slices.Equal(attributes, []string{"security.selinux"}),
		slices.ContainsFunc(attributes, func(name string) bool { return strings.Contains(name, "=") }):
		return "has unusual extended attributes"
	}
	return ""
}

// Send writes a volume to w, except for what the receiver already has. No container may
// run with it, nor be started before all is sent.
func (s *Store) Send(ctx context.Context, name string, read api.VolumeRead, w io.Writer) error {
	began := time.Now()
	if err := s.idle(name, time.Time{}); err != nil {
		return err
	}
	buffer := bufio.NewWriterSize(w, 1<<18)
	p := packer{copier: newCopier(read.Format), tar: tar.NewWriter(buffer), have: map[string]api.VolumeFile{}, links: hardLinks{}, sums: map[string][]byte{}}
	for _, f := range read.Have {
		p.have[f.Path] = f
	}
	err := walk(ctx, s.dir.VolumeDir(name), func(e entry) error { return p.add(ctx, e) })
	if err == nil {
		err = s.idle(name, began)
	}
	if err == nil {
		err = p.end()
	}
	if err == nil {
		err = buffer.Flush()
	}
	if err != nil {
		return fmt.Errorf("copy volume %s: %w", name, err)
	}
	return nil
}

// hasData is nil if a volume is on this machine, with its data.
func (s *Store) hasData(name string) error {
	if _, err := os.Stat(s.dir.VolumeDir(name)); err != nil {
		return fmt.Errorf("volume %s: it is not on this machine", name)
	}
	if about, err := s.dir.VolumeInfo(name); err != nil || len(about.Options) > 0 {
		return errors.Join(err, fmt.Errorf("volume %s: it is a mount (%s), and has no data on this machine", name, strings.Join(about.Options, ", ")))
	}
	return nil
}

// idle is nil while no container runs with a volume, and none was made since.
func (s *Store) idle(name string, since time.Time) error {
	if err := s.hasData(name); err != nil {
		return err
	}
	users, err := s.users(name)
	if err != nil {
		return err
	}
	for _, c := range users {
		if c.Live != nil || !since.IsZero() && c.Created.After(since) {
			return errInUse(name, c.Name)
		}
	}
	return nil
}

func errInUse(volume, container string) error {
	return fmt.Errorf("volume %s: container %s is using it; stop that container first", volume, container)
}

// packer makes the archive.
type packer struct {
	copier
	tar   *tar.Writer
	have  map[string]api.VolumeFile // by keyOf
	sums  map[string][]byte         // by keyOf
	links hardLinks

	ordinary bool // for any tar: files are written whole, without checksums
}

func (p *packer) add(ctx context.Context, e entry) error {
	attributes, err := attributeNames(e.path)
	if err != nil {
		return err
	}
	if p.format < api.VolumeFormat2 {
		if why := beyondFormat1(e, attributes); why != "" {
			return fmt.Errorf("it %s, which the older clusterd of the other machine can't receive; upgrade that machine first", why)
		}
		if e.kind() == unix.S_IFSOCK { // the program that listens there makes it again
			return nil
		}
	}
	h := &tar.Header{
		Format: tar.FormatPAX, Name: e.name, Mode: int64(e.stat.Mode & 0o7777), Uid: int(e.stat.Uid), Gid: int(e.stat.Gid),
		ModTime: time.Unix(e.stat.Mtim.Unix()), PAXRecords: map[string]string{},
	}
	if first := p.links.first(e); first != "" {
		h.Typeflag, h.Linkname = tar.TypeLink, first
		return p.tar.WriteHeader(h)
	}
	for _, name := range attributes {
		n, err := unix.Lgetxattr(e.path, name, p.buffer[:attributeMax])
		if err != nil {
			return fmt.Errorf("read its attribute %q: %w", name, err)
		}
		key := xattr + name
		if strings.Contains(name, "=") {
			key = xattrInHex + hex.EncodeToString([]byte(name))
		}
		h.PAXRecords[key] = string(p.buffer[:n])
	}
	switch e.kind() {
	case unix.S_IFREG:
		if h.Typeflag = tar.TypeReg; p.ordinary {
			return p.wholeFile(ctx, e, h)
		}
		return p.file(ctx, e, h)
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = os.Readlink(e.path); err != nil {
			return err
		}
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFSOCK:
		h.Typeflag, h.PAXRecords[socketRecord] = tar.TypeFifo, "yes"
	case unix.S_IFCHR:
		h.Typeflag = tar.TypeChar
	case unix.S_IFBLK:
		h.Typeflag = tar.TypeBlock
	}
	h.Devmajor, h.Devminor = int64(unix.Major(uint64(e.stat.Rdev))), int64(unix.Minor(uint64(e.stat.Rdev)))
	return p.tar.WriteHeader(h)
}

// file adds a regular file, without the content that the receiver has.
func (p *packer) file(ctx context.Context, e entry, h *tar.Header) error {
	f, err := e.open()
	if err != nil {
		return err
	}
	defer f.Close()
	key, size := keyOf(p.format, e.name), e.stat.Size
	sum, err := p.prefixSum(ctx, f, p.have[key], size)
	if err != nil {
		return err
	}
	if size > 0 && sum.at == size {
		p.sums[key], h.PAXRecords[sameRecord], h.PAXRecords[sizeRecord] = sum.sum(), "yes", fmt.Sprint(size)
		return p.tar.WriteHeader(h)
	}
	data := pieces(f, sum.at, size)
	for ; len(data) > piecesMax; data = data[piecesMax:] {
		if err := p.part(ctx, f, h, data[:piecesMax], data[piecesMax-1].end(), sum); err != nil {
			return err
		}
	}
	err = p.part(ctx, f, h, data, size, sum)
	p.sums[key] = sum.sum()
	return err
}

// prefixSum returns the checksum of the beginning of a file that the receiver has, which may be
// none or all of it.
func (p *packer) prefixSum(ctx context.Context, f *os.File, has api.VolumeFile, size int64) (*checksum, error) {
	if has.Size == size || has.Size < size && has.Extends {
		if sum, err := p.sumOf(ctx, io.Discard, f, has.Size); err != nil || bytes.Equal(sum.sum(), has.Sum) {
			return sum, err
		}
	}
	return newChecksum(p.format), nil
}

// part writes one entry, which takes a file from where sum stands up to the offset end.
func (p *packer) part(ctx context.Context, f *os.File, h *tar.Header, data []piece, end int64, sum *checksum) error {
	if sum.at > 0 {
		h.PAXRecords[keptRecord] = fmt.Sprint(sum.at)
	}
	if h.Size = dataBytes(data); h.Size != end {
		text, err := json.Marshal(data)
		if err != nil {
			return err
		}
		h.PAXRecords[dataRecord], h.PAXRecords[sizeRecord] = string(text), fmt.Sprint(end)
	}
	if err := p.tar.WriteHeader(h); err != nil {
		return err
	}
	return p.read(ctx, p.tar, f, data, end, sum)
}

// end writes the checksums of the contents.
func (p *packer) end() error {
	text, err := json.Marshal(p.sums)
	if err != nil {
		return err
	}
	if err := p.tar.WriteHeader(&tar.Header{Format: tar.FormatPAX, Typeflag: tar.TypeReg, Name: sumsEntry, Size: int64(len(text))}); err != nil {
		return err
	}
	if _, err := p.tar.Write(text); err != nil {
		return err
	}
	return p.tar.Close()
}
