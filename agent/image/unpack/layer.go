package unpack

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

var (
	// ErrBomb says that a layer unpacks to more than the limits allow.
	ErrBomb = errors.New("is too large when unpacked")
	// ErrEscape says that a layer names something outside of itself.
	ErrEscape = errors.New("leads out of the layer")
	// ErrShort says that a blob ended early: fetching it again may help.
	ErrShort = errors.New("ended early")
)

// Limits bound what one layer may cost. A zero field means its default.
type Limits struct {
	Ratio      int64 // unpacked bytes for each byte of the blob; default 200
	FreeBytes  int64 // not counted against Ratio; default 1 GiB
	BytesMax   int64 // unpacked; default 1 TiB
	EntriesMax int   // files, directories and so on; default 5,000,000

	MemoryBytesMax int64 // names and attributes of directories, which wait for the end; default 512 MiB
}

func (l Limits) withDefaults() Limits {
	if l.Ratio == 0 {
		l.Ratio = 200
	}
	if l.FreeBytes == 0 {
		l.FreeBytes = 1 << 30 // "useradd -u 1000000" makes a lastlog of 292 MB, nearly all zeros
	}
	if l.BytesMax == 0 {
		l.BytesMax = 1 << 40
	}
	if l.EntriesMax == 0 {
		l.EntriesMax = 5_000_000
	}
	if l.MemoryBytesMax == 0 {
		l.MemoryBytesMax = 512 << 20
	}
	return l
}

// Want is what a manifest and a configuration say about a layer.
type Want struct {
	Blob      image.Digest // of the blob as it is sent; "" if unknown
	BlobBytes int64
	DiffID    image.Digest     // of the archive in it
	Frame     io.Writer        // gets the archive's frame, see Join; nil: it isn't wanted
	FreeSpace *diskspace.Meter // is told of all that is written; nil: nobody
	Busy      func() bool      // whether other layers keep all processors busy; nil: they don't
}

// Report is what Layer did.
type Report struct {
	Entries int
	Bytes   int64    // in regular files
	Skipped []string // what was left out, and why; at most a few, for people
	Left    int      // how many were left out
	Foreign int      // how many belong to users or groups that no container has; see Remarks

	foreigner string // one of them

	crcs    map[uint64]uint32 // of regular files, by inode
	implied []string          // directories that the archive left out
}

// idMax is the highest id that a container has of its own; files of higher ids
// belong to user nobody there. Package runtime gives out the ranges.
const idMax = 65535

// Remarks says where a layer differs from its archive, for people.
func (r *Report) Remarks() []string {
	var all []string
	if r.Left > 0 {
		all = append(all, fmt.Sprintf("left out %d entries of the archive, such as %s", r.Left, r.Skipped[0]))
	}
	if r.Foreign > 0 {
		all = append(all, fmt.Sprintf("owners above %d, of %d files or directories such as %s: in a container they are nobody, unless it runs with --userns=host", idMax, r.Foreign, r.foreigner))
	}
	return all
}

const pathBytesMax = 3072 // leaves room, within the kernel's 4096, for where the layer is

// windowBytesMax bounds the memory a zstd stream may ask for: what zstd --long makes.
const windowBytesMax = 128 << 20

// clip keeps error messages readable whatever names an untrusted archive uses.
func clip(name string) string {
	const most = 200
	if len(name) > most {
		return name[:most] + "…"
	}
	return name
}

// readBytes is how much of a blob is read at a time. A decoder that has to wait for the
// network every few blocks finds its window gone from the core's cache, because the
// other layers' decoders use that cache too.
const readBytes = 1 << 20

// full fills the buffers it is given.
type full struct{ r io.Reader }

func (f full) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = f.r.Read(p[n:])
		n += more
	}
	if n > 0 {
		err = nil // the next read returns it again
	}
	return n, err
}

// decompress looks at the first bytes, not at what a media type claims: the
// diffID tells anyway whether the result is right.
func decompress(in io.Reader, options ...zstd.DOption) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(full{in}, readBytes)
	magic, err := buffered.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	switch {
	case isGzip(magic):
		return gzip.NewReader(buffered)
	case isZstd(magic):
		// Layers go in parallel already, and one decoder of one goroutine is the fastest.
		options = append(options, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytesMax), zstd.WithDecoderLowmem(false))
		d, err := zstd.NewReader(buffered, options...)
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}
	return io.NopCloser(buffered), nil
}

// Compressed says whether something that begins with these four bytes is compressed.
func Compressed(magic []byte) bool { return isGzip(magic) || isZstd(magic) }

func isGzip(magic []byte) bool { return bytes.HasPrefix(magic, []byte{0x1f, 0x8b}) }

func isZstd(magic []byte) bool {
	frame := bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd})
	return frame || len(magic) == 4 && magic[0]&0xf0 == 0x50 && bytes.Equal(magic[1:], []byte{0x2a, 0x4d, 0x18})
}

// Plain decompresses in, whatever it is compressed with, within limits. size is how
// many bytes in has; 0: unknown.
func Plain(ctx context.Context, in io.Reader, size int64, limits Limits) (io.ReadCloser, error) {
	from := &source{ctx: ctx, r: in, promised: size}
	plain, err := readAhead(from, nil)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{&counted{r: plain, ratioLimit: &ratioLimit{limits: limits.withDefaults()}, sum: sha256.New()}, plain}, nil
}

// source reads the blob, counts and hashes it, and keeps the error it ended with.
type source struct {
	ctx      context.Context
	r        io.Reader
	sum      hash.Hash // nil: nobody asks for its digest
	promised int64     // bytes; 0: unknown
	read     int64
	err      error
}

func (s *source) digest() image.Digest { return image.DigestFrom(s.sum.Sum(nil)) }

// size is what was promised until the blob ends: then it is what came.
func (s *source) size() int64 {
	if s.err != nil {
		return s.read
	}
	return max(s.promised, s.read)
}

func (s *source) Read(p []byte) (int, error) {
	if s.err == nil && s.ctx.Err() != nil {
		s.err = context.Cause(s.ctx)
	}
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p)
	if s.sum != nil {
		s.sum.Write(p[:n])
	}
	s.read += int64(n)
	s.err = err
	return n, err
}

// ratioLimit compares what comes out with the blob's whole size. A good layer may begin
// with a thousand times as many bytes as were read by then: a file of zeros does.
type ratioLimit struct {
	limits    Limits
	blob, out int64 // bytes
}

func (g *ratioLimit) add(n int64) error {
	g.out += n
	switch {
	case g.out > g.limits.BytesMax:
		return fmt.Errorf("%w: more than %d bytes", ErrBomb, g.limits.BytesMax)
	case g.out > g.limits.FreeBytes && g.out/g.limits.Ratio > g.blob:
		return fmt.Errorf("%w: %d bytes out of %d, more than %d times as many", ErrBomb, g.out, g.blob, g.limits.Ratio)
	}
	return nil
}

// counted is the unpacked stream on its way through guard and hash.
type counted struct {
	r          *ahead
	ratioLimit *ratioLimit
	sum        hash.Hash
	framer     *framer
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.sum.Write(p[:n])
	c.ratioLimit.blob = c.r.size()
	if bad := c.ratioLimit.add(int64(n)); bad != nil {
		return n, bad
	}
	if bad := c.framer.saw(p[:n]); bad != nil {
		return n, bad
	}
	return n, err
}

// Inside gives a name from an archive the form a/b/c, as docker does: a slash in front means the
// archive's root, "." in the result, and etc/../x is x, wherever etc may lead. It returns ErrEscape
// for a name that climbs above the root, or back to it.
func Inside(name string) (string, error) {
	clean := path.Clean(strings.TrimLeft(name, "/"))
	if clean == ".." || strings.HasPrefix(clean, "../") || clean == "." && strings.Contains(name, "..") {
		return "", fmt.Errorf("%w: its name has ..", ErrEscape)
	}
	return clean, nil
}
