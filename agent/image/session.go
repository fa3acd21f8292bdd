package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Session adds to a store. While it is open, what it has found there stays.
type Session struct {
	store *Store
	lock  *fileLock

	mu   sync.Mutex
	made []string // what this session added, below the store's directory: see Undo
}

// Begin opens a session during which nothing is removed, waiting while a removal is under way. The
// caller closes it.
func (s *Store) Begin(ctx context.Context) (*Session, error) {
	x, err := s.BeginClaiming(ctx)
	if err != nil {
		return nil, err
	}
	if err := x.lock.lockBytes(unix.F_RDLCK, readersByte, 1, true); err != nil {
		x.Close()
		return nil, fmt.Errorf("open images: %w", err)
	}
	return x, nil
}

// BeginClaiming is Begin for a session that may take long, or need room. [Store.Evict] goes on beside
// it, and spares only what it has claimed; see [Session.Claim].
func (s *Store) BeginClaiming(ctx context.Context) (*Session, error) {
	for _, sub := range []string{"", "blobs/sha256", "blueprints", "layers", "refs", "leases", "tmp", "locks"} {
		if err := os.MkdirAll(filepath.Join(s.dir, sub), 0o700); err != nil {
			return nil, fmt.Errorf("open images: %w", err)
		}
	}
	// If no other session is open, what is in tmp is left over.
	lock, err := tryLock(s.lockPath(), unix.LOCK_EX)
	if err == nil {
		err = errors.Join(s.emptyTmp(), s.dropPartials(partialAge), lock.change(unix.LOCK_SH))
		if err != nil {
			lock.release()
		}
	}
	if errors.Is(err, errLocked) {
		lock, err = waitLock(ctx, s.lockPath(), unix.LOCK_SH)
	}
	if err != nil {
		return nil, fmt.Errorf("open images: %w", err)
	}
	return &Session{store: s, lock: lock}, nil
}

// Close ends the session.
func (x *Session) Close() { x.lock.release() }

func (s *Store) lockPath() string { return filepath.Join(s.dir, "lock") }

// PutBlob keeps data under its digest.
func (x *Session) PutBlob(data []byte) (Digest, error) {
	d := DigestOf(data)
	if err := x.Claim(d); err != nil {
		return "", err
	}
	if _, err := x.store.Blob(d); err == nil {
		return d, nil
	}
	if err := x.store.writeFile(x.store.blobPath(d), data); err != nil {
		return "", fmt.Errorf("keep blob %s: %w", d, err)
	}
	x.remember(x.store.blobPath(d))
	return d, nil
}

// Fresh is a directory that a layer is being made in: Root becomes the layer,
// Sums the list of what is in it, Frame the rest of its archive.
type Fresh struct {
	dir string
}

// Root is the directory to unpack to; it exists and is empty.
func (f Fresh) Root() string { return filepath.Join(f.dir, "root") }

// Sums is the file to write the list to.
func (f Fresh) Sums() string { return filepath.Join(f.dir, "sums") }

// Frame is the file for everything in the archive except the files' content.
func (f Fresh) Frame() string { return filepath.Join(f.dir, "frame") }

// Layer makes sure that the layer with this diffID is here, calling fill to
// make it if it is not; made says whether it did. Processes that want the
// same layer wait for each other, but not for one that is suspended. After an
// error nothing is left of it.
func (x *Session) Layer(ctx context.Context, diffID Digest, fill func(Fresh) error) (made bool, err error) {
	s := x.store
	if err := x.Claim(diffID); err != nil {
		return false, err
	}
	if s.HasLayer(diffID) {
		return false, nil
	}
	unlock, err := s.lockLayer(ctx, diffID)
	if err != nil {
		return false, err
	}
	defer unlock()
	if s.HasLayer(diffID) { // somebody else was quicker
		return false, nil
	}
	tmp, err := os.MkdirTemp(filepath.Join(s.dir, "tmp"), "layer-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(tmp)
	fresh := Fresh{dir: tmp}
	if err := os.Mkdir(fresh.Root(), 0o755); err != nil {
		return false, err
	}
	if err := fill(fresh); err != nil {
		return false, err
	}
	if err := atomicfile.SyncFS(fresh.dir); err != nil { // before it has its name, so that a layer that can be seen is complete
		return true, err
	}
	if s.HasLayer(diffID) { // one of two processes was suspended, and both have made it
		return false, nil
	}
	if err := s.commitLayer(fresh, diffID); err != nil {
		return true, err
	}
	x.remember(s.LayerDir(diffID))
	return true, nil
}

// commitLayer moves a finished layer, all of which is on the disk, to its place.
func (s *Store) commitLayer(fresh Fresh, diffID Digest) error {
	beside := map[string]string{fresh.Sums(): s.SumsPath(diffID), fresh.Frame(): s.FramePath(diffID), fresh.implied(): s.impliedPath(diffID)}
	for from, to := range beside {
		if err := os.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := s.place(fresh.Root(), diffID); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Join(s.dir, "layers"))
}

// HasLayer says whether the layer with this diffID is here and not marked as damaged.
func (s *Store) HasLayer(diffID Digest) bool {
	info, err := os.Lstat(s.LayerDir(diffID))
	return err == nil && info.IsDir() && !damageMarkOf(s.LayerDir(diffID)).exists()
}

// SumsPath returns where the list of a layer's content is.
func (s *Store) SumsPath(diffID Digest) string { return s.LayerDir(diffID) + ".sums" }

// FramePath returns where the frame of a layer's archive is: frame and layer
// together give the archive again.
func (s *Store) FramePath(diffID Digest) string { return s.LayerDir(diffID) + ".frame" }

// Tag makes ref stand for an image whose manifest, configuration and layers are
// here. digest is what the reference stood for at its source: the manifest, or an index that lists it.
func (x *Session) Tag(ref Reference, digest, manifest, config Digest) error {
	return x.tag(ref, record{Digest: digest, Manifest: manifest, Config: config}, false)
}

// TagPulled is Tag for what came from the registry that ref names; see [Store.Pulled].
func (x *Session) TagPulled(ref Reference, digest, manifest, config Digest) error {
	return x.tag(ref, record{Digest: digest, Manifest: manifest, Config: config}, true)
}

func (x *Session) tag(ref Reference, rec record, pulled bool) error {
	if err := x.Claim(nameKey(ref), rec.Digest, rec.Manifest, rec.Config); err != nil {
		return err
	}
	if err := x.putBlueprint(rec.Config); err != nil {
		return fmt.Errorf("keep image %s: %w", ref.Familiar(), err)
	}
	data := rec.encode(ref, pulled)
	if err := x.store.writeFile(x.store.refPath(ref), data); err != nil {
		return fmt.Errorf("keep image %s: %w", ref.Familiar(), err)
	}
	return nil
}

// writeFile puts a file in its place, whole or not at all.
func (s *Store) writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteSync(filepath.Join(s.dir, "tmp"), path, data)
}

func (s *Store) emptyTmp() error {
	tmp := filepath.Join(s.dir, "tmp")
	entries, err := os.ReadDir(tmp)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(tmp, e.Name())))
	}
	return err
}

func (x *Session) remember(path string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.made = append(x.made, path)
}

// Undo removes the layers and blobs that came with this session and that
// nothing uses: nothing may remain of an image that turned out to be
// untrusted. When others are using the store it leaves that to
// [Store.Collect]. The session can only be closed then.
func (x *Session) Undo() {
	if x.lock.change(unix.LOCK_EX) != nil {
		return
	}
	live, err := x.store.live()
	if err != nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, path := range x.made {
		if live[Digest(digestPrefix+filepath.Base(path))] {
			continue
		}
		// Renamed away first, so that no half-removed layer can be found.
		away := filepath.Join(x.store.dir, "tmp", "undone-"+filepath.Base(path))
		if os.Rename(path, away) != nil || os.RemoveAll(away) != nil {
			continue // for Collect
		}
		if beside, err := filepath.Glob(path + ".*"); err == nil && strings.Contains(path, "layers") {
			for _, b := range beside {
				os.Remove(b)
			}
		}
	}
}
