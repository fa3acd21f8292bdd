package volume

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/api"
)

// Export writes a volume to w as an ordinary tar archive. Containers may run with the volume
// meanwhile. After an error the archive lacks its end marker, so Import refuses it.
func (s *Store) Export(ctx context.Context, name string, w io.Writer) error {
	if err := s.hasData(name); err != nil {
		return err
	}
	dir := s.dir.VolumeDir(name)
	before, err := os.Stat(dir)
	if err != nil {
		return err
	}
	buffer := bufio.NewWriterSize(w, 1<<18)
	p := packer{copier: newCopier(api.VolumeFormat2), tar: tar.NewWriter(buffer), links: hardLinks{}, ordinary: true}
	if err := walk(ctx, dir, func(e entry) error { return p.addLive(ctx, e) }); err != nil {
		return err
	}
	// The walk passes over files that vanish, even if all of them do.
	if after, err := os.Stat(dir); err != nil || !os.SameFile(before, after) {
		return errors.New("the volume was removed or replaced during the export; try again")
	}
	if err := p.tar.Close(); err != nil {
		return err
	}
	return buffer.Flush()
}

// Export is Store's.
func (o Outside) Export(ctx context.Context, name string, w io.Writer) error {
	return o.run(ctx, "export", name, request{}, w)
}

// addLive is add for a file that a container may remove at any time.
func (p *packer) addLive(ctx context.Context, e entry) error {
	if e.kind() == unix.S_IFSOCK { // tar has no type for it
		return nil
	}
	id := inode{uint64(e.stat.Dev), e.stat.Ino}
	if e.stat.Nlink == 1 { // it may have the number of a removed file
		delete(p.links, id)
	}
	err := p.add(ctx, e)
	if errors.Is(err, fs.ErrNotExist) {
		delete(p.links, id) // its next name must bring the content
		return nil
	}
	return err
}

// wholeFile adds a regular file with the size that it has when it is opened. Holes are written
// as zeros, and so is the rest of a file that shrinks.
func (p *packer) wholeFile(ctx context.Context, e entry, h *tar.Header) error {
	f, err := e.open()
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h.Size, h.ModTime = info.Size(), info.ModTime()
	if err := p.tar.WriteHeader(h); err != nil {
		return err
	}
	_, err = io.CopyBuffer(p.tar, contextReader{ctx, io.LimitReader(io.MultiReader(f, zeros{}), h.Size)}, p.buffer)
	return err
}

// zeros is a reader without an end.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
