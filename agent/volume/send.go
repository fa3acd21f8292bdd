package volume

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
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
	piecesMax    = 10_000            // in one entry; a file with more has several entries
)

// keyOf is a file's name as it stands in JSON, which can't hold all bytes.
func keyOf(name string) string { return url.PathEscape(name) }

// Send writes a volume to w, except for what the receiver already has. No container may
// run with it, nor be started before all is sent.
func (s *Store) Send(ctx context.Context, name string, read api.VolumeRead, w io.Writer) error {
	began := time.Now()
	if err := s.idle(name, time.Time{}); err != nil {
		return err
	}
	p := packer{copier: newCopier(), tar: filetree.NewPacker(w),
		have: map[string]api.VolumeFile{}, sums: map[string][]byte{}}
	for _, f := range read.Have {
		p.have[f.Path] = f
	}
	err := filetree.WalkLive(ctx, s.dir.Volumes().Dir(name), func(e filetree.Entry) error { return p.add(ctx, e) })
	if err == nil {
		err = s.idle(name, began)
	}
	if err == nil {
		err = p.end()
	}
	if err != nil {
		return fmt.Errorf("copy volume %s: %w", name, err)
	}
	return nil
}

// hasData is nil if a volume is on this machine, with its data.
func (s *Store) hasData(name string) error {
	if _, err := os.Stat(s.dir.Volumes().Dir(name)); err != nil {
		return fmt.Errorf("volume %s: it is not on this machine", name)
	}
	if about, err := s.dir.Volumes().Info(name); err != nil || len(about.Options) > 0 {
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
	if strings.HasSuffix(container, ".service") { // it has a StateDirectory=, and no container
		return fmt.Errorf("volume %s: %s is using it; stop that unit first", volume, container)
	}
	return fmt.Errorf("volume %s: container %s is using it; stop that container first", volume, container)
}

// packer makes the archive.
type packer struct {
	copier
	tar  *filetree.Packer
	have map[string]api.VolumeFile // by keyOf
	sums map[string][]byte         // by keyOf
}

func (p *packer) add(ctx context.Context, e filetree.Entry) error {
	attributes, err := e.Attributes()
	if err != nil {
		return err
	}
	h, err := p.tar.Header(e, attributes)
	switch {
	case err != nil:
		return err
	case h.Typeflag == tar.TypeReg:
		return p.file(ctx, e, h)
	case h.Typeflag == tar.TypeFifo && e.Kind() == unix.S_IFSOCK:
		h.PAXRecords[socketRecord] = "yes"
	}
	return p.tar.WriteHeader(h)
}

// file adds a regular file, without the content that the receiver has.
func (p *packer) file(ctx context.Context, e filetree.Entry, h *tar.Header) error {
	f, err := e.Open()
	if err != nil {
		return err
	}
	defer f.Close()
	key := keyOf(e.Name)
	size := e.Stat.Size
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
	return newChecksum(), nil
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
