//go:build linux

package unpack

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
)

// Into is Layer for a layer that a session is making: with all that is kept next to it.
func Into(ctx context.Context, fresh image.Fresh, blob io.Reader, want Want, limits Limits) (*Report, error) {
	frame, err := os.Create(fresh.Frame())
	if err != nil {
		return nil, err
	}
	defer frame.Close()
	want.Frame = frame
	report, err := Layer(ctx, fresh.Root(), blob, want, limits)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(WriteSums(fresh.Sums(), fresh.Root(), report), fresh.PutImplied(report.implied)); err != nil {
		return nil, err
	}
	return report, frame.Close()
}

// Layer unpacks blob into dir, which exists and is empty. It returns nil only if both
// digests are right. Of several faults it names a wrong digest first, since that explains the others.
func Layer(ctx context.Context, dir string, blob io.Reader, want Want, limits Limits) (*Report, error) {
	limits = limits.withDefaults()
	if want.BlobBytes > limits.BytesMax { // its sender might never stop
		return nil, fmt.Errorf("%w: a blob of %d bytes", ErrBomb, want.BlobBytes)
	}
	if err := want.FreeSpace.Expect(want.BlobBytes); err != nil {
		return nil, err
	}
	in := &source{ctx: ctx, r: io.LimitReader(blob, want.BlobBytes+1), promised: want.BlobBytes}
	if want.Blob != "" {
		in.sum = sha256.New()
	}
	report, diffID, err := layer(in, dir, limits, want)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if in.err == nil { // read what is left, for the digest's sake
		_, _ = io.Copy(io.Discard, in)
	}
	switch {
	case in.err != io.EOF:
		return nil, in.err
	case in.read < want.BlobBytes:
		return nil, fmt.Errorf("%w: after %d of %d bytes", ErrShort, in.read, want.BlobBytes)
	case in.read > want.BlobBytes:
		return nil, fmt.Errorf("%w: %s has more than the %d bytes it should have", image.ErrMismatch, want.Blob, want.BlobBytes)
	case want.Blob != "" && in.digest() != want.Blob:
		return nil, fmt.Errorf("%w: %s has the content of %s", image.ErrMismatch, want.Blob, in.digest())
	case err != nil:
		return nil, err
	case diffID != want.DiffID:
		return nil, fmt.Errorf("%w: unpacked it is %s, its image says %s", image.ErrMismatch, diffID, want.DiffID)
	}
	return report, nil
}

func layer(in *source, dir string, limits Limits, want Want) (*Report, image.Digest, error) {
	// Its own checksum would only say again what the digests do.
	plain, err := readAhead(in, want.Busy, zstd.IgnoreChecksum(true))
	if err != nil {
		return nil, "", fmt.Errorf("decompress: %w", err)
	}
	defer plain.Close()
	guard := &ratioLimit{limits: limits}
	framer, err := newFramer(want.Frame)
	if err != nil {
		return nil, "", err
	}
	diff := &counted{r: plain, ratioLimit: guard, sum: sha256.New(), framer: framer}
	t, err := openTree(dir, guard)
	if err != nil {
		return nil, "", err
	}
	t.framer = framer
	t.room = want.FreeSpace
	defer t.close()
	archive := tar.NewReader(diff)
	for {
		header, err := archive.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, "", fmt.Errorf("read archive: %w", err)
		}
		err = t.count()
		if err == nil {
			err = t.add(header, archive)
		}
		if err != nil {
			return nil, "", fmt.Errorf("entry %q: %w", clip(header.Name), err)
		}
	}
	if err := t.finish(); err != nil {
		return nil, "", err
	}
	// The archive's end is not the stream's: the digest covers padding, too.
	if _, err := io.Copy(io.Discard, diff); err != nil {
		return nil, "", fmt.Errorf("read archive: %w", err)
	}
	if err := framer.close(); err != nil {
		return nil, "", fmt.Errorf("write frame: %w", err)
	}
	return t.report, image.DigestFrom(diff.sum.Sum(nil)), nil
}

// Join writes to w the archive that was unpacked to dir, of which the frame is in
// file. The caller compares its digest: only that tells whether all is as it was.
func Join(ctx context.Context, file, dir string, w io.Writer) error {
	t, err := openTree(dir, nil)
	if err != nil {
		return err
	}
	defer t.close()
	out := bufio.NewWriterSize(w, 256<<10)
	err = readFrame(file, func(raw []byte, name string, n int64) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if name == "" {
			_, err := out.Write(raw)
			return err
		}
		return t.copyOut(out, name, n)
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

// copyOut writes the content of a file of the layer, which must have n bytes.
func (t *tree) copyOut(out io.Writer, name string, n int64) error {
	how := &unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS | unix.RESOLVE_NO_XDEV,
	}
	fd, err := t.openHow(name, how)
	if err != nil {
		return fmt.Errorf("%w: file %q: %w", image.ErrDamaged, clip(name), err)
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() != n {
		return fmt.Errorf("%w: file %q is not as it was unpacked", image.ErrDamaged, clip(name))
	}
	copied, err := io.Copy(out, io.LimitReader(f, n))
	if err == nil && copied != n {
		err = fmt.Errorf("%w: file %q ends early", image.ErrDamaged, clip(name))
	}
	return err
}
