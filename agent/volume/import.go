package volume

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// stagingPrefix begins the name of a directory, next to a volume, in which an archive is unpacked.
// No volume has such a name.
const stagingPrefix = ".importing."

var (
	errNotEmpty   = errors.New("the volume is not empty; to discard its content, add --replace")
	errIncomplete = errors.New("the archive is incomplete")
	errTrailing   = errors.New("data follows its end marker")
)

// CheckImport is nil if a volume can be imported once the units that use it have stopped.
func (s *Store) CheckImport(_ context.Context, name string, in api.VolumeImport) error {
	if !store.ValidName(name) || store.Anonymous(name) {
		return fmt.Errorf("%q can't be the name of a volume", name)
	}
	dir, err := os.Open(s.dir.Volumes().Dir(name))
	if _, pooled := s.dir.Volumes().Pooled(name); pooled && err != nil {
		return errors.New("it is replicated, and this machine has no writable copy; see clusterctl volume problems")
	} else if err != nil {
		return ignore(err, fs.ErrNotExist)
	}
	defer dir.Close()
	if err := s.hasData(name); err != nil {
		return err
	}
	if _, err = dir.Readdirnames(1); err == nil && !in.Replace {
		return errNotEmpty
	}
	return ignore(err, io.EOF)
}

// Import gives a volume the content of a tar archive, which may be compressed with gzip. It creates
// the volume if there is none. The volume changes in one step, once the whole archive is on the disk.
func (s *Store) Import(ctx context.Context, name string, in api.VolumeImport, archive io.Reader) error {
	if err := s.CheckImport(ctx, name, in); err != nil {
		return err
	}
	defer s.tell()
	dir := s.dir.Volumes().Dir(name)
	s.Disks.TakeLast(ctx, dir)
	staging, err := s.newStaging(filepath.Dir(dir))
	if err != nil {
		return fmt.Errorf("create a directory for the import: %w", err)
	}
	defer staging.Close()
	defer store.RemoveTree(staging.Name()) // RemoveAbandoned removes what stays
	staged := filepath.Join(staging.Name(), "data")
	if err = makeLike(staged, dir); err == nil {
		err = s.extract(ctx, staged, archive, in.DropAttributes)
	}
	if err != nil {
		return explainImport(err)
	}
	if err := s.swap(name, staged, in.Replace); err != nil {
		return err
	}
	if err := atomicfile.SyncFS(dir); err != nil {
		return err
	}
	if err := store.RemoveTree(staging.Name()); err != nil {
		return fmt.Errorf("the volume is imported, but its former content still takes up space: %w", err)
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// RemoveLeftovers deletes what interrupted imports have left outside the pool.
func (o Outside) RemoveLeftovers(ctx context.Context) error {
	found, err := filepath.Glob(o.dir.Volumes().Entry(stagingPrefix + "*"))
	if len(found) == 0 {
		return err
	}
	return o.run(ctx, "tidy", "imports", request{}, io.Discard)
}

// CheckImport is Store's.
func (o Outside) CheckImport(ctx context.Context, name string, in api.VolumeImport) error {
	return o.run(ctx, "check-import", name, request{Import: in}, io.Discard)
}

// Import is Store's. If it fails early, a read of archive may still be in progress.
func (o Outside) Import(ctx context.Context, name string, in api.VolumeImport, archive io.Reader) error {
	first, err := json.Marshal(request{Import: in})
	if err != nil {
		return err
	}
	defer o.tell()
	cmd, said := o.command(ctx, "import", name)
	return exitError(runFed(cmd, first, archive), said)
}

// runFed runs the program with a request and an archive as its input.
func runFed(cmd *exec.Cmd, first []byte, archive io.Reader) error {
	to, err := cmd.StdinPipe() // with cmd.Stdin, Run would wait for the archive's next byte
	if err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(to, io.MultiReader(bytes.NewReader(first), archive)) // the program refuses an incomplete archive
		to.Close()
	}()
	return cmd.Run()
}

// explainImport says what to do about an archive that could not be unpacked.
func explainImport(err error) error {
	_, corrupt := errors.AsType[flate.CorruptInputError](err)
	switch {
	case errors.Is(err, errIncomplete), errors.Is(err, io.ErrUnexpectedEOF):
		err = errIncomplete
	case corrupt, ignore(err, tar.ErrHeader, gzip.ErrHeader, gzip.ErrChecksum, errTrailing) == nil:
		err = fmt.Errorf("the archive is damaged, or is neither tar nor tar with gzip (%w)", err)
	case errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("%w; nothing was changed; raise DataMax= or the quota: the old and the new content must both fit", err)
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%w; nothing was changed; free disk space: the old and the new content must both fit", err)
	}
	return fmt.Errorf("%w; nothing was changed", err)
}

// newStaging makes a staging directory in parent, which is locked until the file is closed.
func (s *Store) newStaging(parent string) (*os.File, error) {
	_ = RemoveAbandoned(s.dir, parent) // the next import tries again
	unlock, err := s.dir.Lock()        // so that nobody sees the new directory before it is locked
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := errors.Join(s.dir.Volumes().MakeRoot(), os.MkdirAll(parent, 0o755)); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, stagingPrefix)
	if err != nil {
		return nil, err
	}
	return lockDir(dir)
}

// RemoveAbandoned removes the staging directories in parent that no import is using.
func RemoveAbandoned(dir *store.Dir, parent string) error {
	found, err := filepath.Glob(filepath.Join(parent, stagingPrefix+"*"))
	for _, staging := range found {
		unlock, failed := dir.Lock()
		if failed != nil {
			return failed
		}
		f, inUse := lockDir(staging)
		if unlock(); inUse == nil { // without the store's lock: it may take long
			err = errors.Join(err, store.RemoveTree(staging), f.Close())
		}
	}
	return err
}

func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// makeLike makes a directory with the owner and mode of a volume, if that exists: an archive
// need not have an entry for ".".
func makeLike(dir, volume string) error {
	like := unix.Stat_t{Mode: 0o755, Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid())}
	if err := ignore(unix.Stat(volume, &like), fs.ErrNotExist); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(os.Chown(dir, int(like.Uid), int(like.Gid)), unix.Chmod(dir, like.Mode&0o7777))
}

// swap puts a staged directory in a volume's place. Under the store's lock no container can start.
func (s *Store) swap(name, staged string, replace bool) error {
	unlock, err := s.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	users, err := s.users(name)
	if err != nil {
		return err
	}
	for _, c := range users {
		if c.Live != nil {
			return errInUse(name, c.Name)
		}
	}
	dir := s.dir.Volumes().Dir(name)
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := s.dir.Volumes().MarkSeed(name); err != nil {
			return explainImport(err)
		}
	}
	err = unix.Rename(staged, dir) // succeeds if the volume is missing or empty
	if errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EEXIST) {
		if !replace {
			return errNotEmpty
		}
		if err = unix.Renameat2(unix.AT_FDCWD, staged, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE); errors.Is(err, unix.EINVAL) {
			return errors.New("the volume's file system can't replace a directory atomically; remove the volume first: clusterctl volume rm " + name)
		}
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w; nothing was changed", dir, err)
	}
	return nil
}

// extract unpacks a whole archive into dir, and writes it to the disk.
func (s *Store) extract(ctx context.Context, dir string, archive io.Reader, dropAttributes bool) (err error) {
	buffered := bufio.NewReaderSize(contextReader{ctx, archive}, 1<<18)
	archive = buffered
	if magic, _ := buffered.Peek(3); string(magic) == "\x1f\x8b\x08" { // input that ends here is refused below
		if archive, err = gzip.NewReader(buffered); err != nil {
			return err
		}
	}
	u := &unpacker{copier: newCopier(), dropAttributes: dropAttributes, makesHoles: true,
		progress: func(int64) {}, sums: map[string][]byte{}}
	u.room = s.Disks.Meter(ctx, dir)
	if u.root, err = os.OpenRoot(dir); err != nil {
		return err
	}
	defer u.close()
	for from := tar.NewReader(endlessReader{archive}); ; {
		h, err := from.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if err := u.makeForeign(ctx, h, from); err != nil {
			return filetree.WithName(h.Name, err)
		}
	}
	if _, err := io.Copy(padding{}, archive); err != nil { // gzip's checksum comes last
		return err
	}
	return u.finishDirs(dir)
}

// makeForeign is make for an entry that any program may have written.
func (u *unpacker) makeForeign(ctx context.Context, h *tar.Header, content io.Reader) error {
	switch h.Typeflag {
	case tar.TypeXGlobalHeader: // such as the comment of git archive
		return nil
	case tar.TypeGNUSparse, tar.TypeCont:
		h.Typeflag = tar.TypeReg
	}
	if !filepath.IsLocal(h.Name) {
		return errors.New("this path leads out of the volume")
	}
	if h.Name = path.Clean(h.Name); h.Typeflag == tar.TypeLink && path.Clean(h.Linkname) == h.Name {
		return nil // GNU tar was given the file twice
	}
	maps.DeleteFunc(h.PAXRecords, func(key, _ string) bool { // those of a move mean nothing here
		return !strings.HasPrefix(key, filetree.AttributeRecord) && !strings.HasPrefix(key, filetree.HexAttributeRecord)
	})
	clear(u.sums)
	u.lastName = ""
	_, err := u.locate(h.Name)
	if errors.Is(err, fs.ErrNotExist) { // an archive need not list directories
		err = u.root.MkdirAll(path.Dir(h.Name), 0o755)
	}
	if err != nil {
		return err
	}
	return u.make(ctx, h, content)
}

// endlessReader makes the end of its input an error. Package tar would accept an archive that is cut
// between two entries; it never reads past the end marker of a complete one.
type endlessReader struct{ from io.Reader }

func (r endlessReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if err == io.EOF {
		err = errIncomplete
	}
	return n, err
}

// padding is a writer that takes only zeros. Other data after the end marker means that a zeroed
// part of the archive was mistaken for it.
type padding struct{}

func (padding) Write(p []byte) (int, error) {
	if len(bytes.TrimLeft(p, "\x00")) > 0 {
		return 0, errTrailing
	}
	return len(p), nil
}
