package volume

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"hash"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// piece is a part of a file that isn't a hole.
type piece struct{ at, length int64 }

func (p piece) end() int64 { return p.at + p.length }

func (p piece) MarshalJSON() ([]byte, error) { return json.Marshal([2]int64{p.at, p.length}) }

func (p *piece) UnmarshalJSON(text []byte) error {
	var pair [2]int64
	err := json.Unmarshal(text, &pair)
	p.at, p.length = pair[0], pair[1]
	return err
}

// pieces returns the data between two offsets of a file. Where the file system can't tell
// holes from data, all of it is one piece.
func pieces(f *os.File, from, to int64) []piece {
	var found []piece
	for from < to {
		start, err := unix.Seek(int(f.Fd()), from, unix.SEEK_DATA)
		if err == unix.ENXIO || err == nil && start >= to { // the rest is a hole
			break
		}
		end := to
		if err == nil {
			end, err = unix.Seek(int(f.Fd()), start, unix.SEEK_HOLE)
		}
		if err != nil || end <= start {
			return append(found, piece{from, to - from})
		}
		found = append(found, piece{start, min(end, to) - start})
		from = end
	}
	return found
}

func dataBytes(data []piece) (total int64) {
	for _, d := range data {
		total += d.length
	}
	return total
}

const blockBytes = 4096

var zeroBlock [blockBytes]byte

func isZero(block []byte) bool { return bytes.Equal(block, zeroBlock[:len(block)]) }

// checksum sums up a file's content, which is written to it in order.
//
// It covers the blocks that aren't all zeros, each with its offset. That
// makes it independent of where a file system puts holes, and holes cost nothing.
type checksum struct {
	hash hash.Hash
	at   int64  // how much of the file it covers
	tail []byte // the part of that after the last whole block
}

func newChecksum() *checksum { return &checksum{hash: sha256.New()} }

func (c *checksum) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		block := rest[:min(len(rest), blockBytes-len(c.tail))]
		rest, c.at = rest[len(block):], c.at+int64(len(block))
		if len(block) < blockBytes {
			c.tail = append(c.tail, block...)
			block = c.tail
		}
		if len(block) == blockBytes {
			if !isZero(block) {
				c.hash.Write(binary.BigEndian.AppendUint64(nil, uint64(c.at)))
				c.hash.Write(block)
			}
			c.tail = c.tail[:0]
		}
	}
	return len(p), nil
}

// skipTo adds a hole that ends at an offset.
func (c *checksum) skipTo(ctx context.Context, offset int64) error {
	for c.at < offset && ctx.Err() == nil {
		if len(c.tail) == 0 {
			c.at = offset - offset%blockBytes
		}
		_, _ = c.Write(zeroBlock[:min(offset-c.at, int64(blockBytes-len(c.tail)))]) // it never fails
	}
	return ctx.Err()
}

// sum returns the checksum so far. More may be added afterwards.
func (c *checksum) sum() []byte {
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint64(c.hash.Sum(nil), uint64(c.at)), c.tail...))
	return sum[:]
}

// copier copies pieces of files through one buffer.
type copier struct {
	buffer []byte
}

func newCopier() copier { return copier{make([]byte, 32*blockBytes)} }

// copy passes a piece from one stream to another, and adds it to sum with the hole before it.
func (c copier) copy(ctx context.Context, to io.Writer, from io.Reader, d piece, sum *checksum) error {
	if err := sum.skipTo(ctx, d.at); err != nil {
		return err
	}
	n, err := io.CopyBuffer(io.MultiWriter(to, sum), contextReader{ctx, io.LimitReader(from, d.length)}, c.buffer)
	if err == nil && n < d.length {
		return io.ErrUnexpectedEOF
	}
	return err
}

// read passes pieces of a file to a stream, and adds the file up to the offset end to sum.
func (c copier) read(ctx context.Context, to io.Writer, f *os.File, data []piece, end int64, sum *checksum) error {
	for _, d := range data {
		if err := c.copy(ctx, to, io.NewSectionReader(f, d.at, d.length), d, sum); err != nil {
			return err
		}
	}
	return sum.skipTo(ctx, end)
}

// sumOf returns the checksum of a file's first bytes, and passes their data to a stream.
func (c copier) sumOf(ctx context.Context, to io.Writer, f *os.File, bytes int64) (*checksum, error) {
	sum := newChecksum()
	return sum, c.read(ctx, to, f, pieces(f, 0, bytes), bytes, sum)
}

// contextReader is a reader that ends with its context.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (a contextReader) Read(p []byte) (int, error) {
	if err := a.ctx.Err(); err != nil {
		return 0, err
	}
	return a.from.Read(p)
}

// sparseWriter writes to a part of a file that is a hole so far, and leaves out blocks of zeros.
type sparseWriter struct {
	to *os.File
	at int64
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	start := 0 // of the data that is not written yet
	for i := 0; i < len(p); {
		end := min(len(p), i+blockBytes-int((w.at+int64(i))%blockBytes))
		if isZero(p[i:end]) {
			if _, err := w.to.WriteAt(p[start:i], w.at+int64(start)); err != nil {
				return start, err
			}
			start = end
		}
		i = end
	}
	n, err := w.to.WriteAt(p[start:], w.at+int64(start))
	w.at += int64(start + n)
	return start + n, err
}
