package image

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// A pull that runs out of room can't wait for Collect, which waits for the pull. So Evict runs beside
// the sessions that add images. Each of them claims the names, documents and layers that it relies
// on, with a shared lock on one byte of the lock file for each. Evict locks the same bytes
// exclusively, and only then reads which images and holders there are. So whatever it removes has
// no claim, no name and no holder, and a later claim finds it gone.
const (
	evictorByte = 0 // is locked by the one Evict that runs
	readersByte = 1 // is shared by the sessions that claim nothing, and rely on everything
	claimsByte  = 2 // is the first of the claims
)

// claimByte may be the same for two keys. Then Evict leaves something that could have gone.
func claimByte(key Digest) int64 {
	sum := fnv.New64a()
	sum.Write([]byte(key))
	return claimsByte + int64(sum.Sum64()>>2)
}

// claim waits while Evict chooses, which takes a moment.
func (l *fileLock) claim(keys ...Digest) error {
	for _, key := range keys {
		if err := l.lockBytes(unix.F_RDLCK, claimByte(key), 1, true); err != nil {
			return fmt.Errorf("lock %s: %w", l.path, err)
		}
	}
	return nil
}

// seize reports whether a key has no claim, and then keeps others from claiming it.
func (l *fileLock) seize(key Digest) bool {
	return l.lockBytes(unix.F_WRLCK, claimByte(key), 1, false) == nil
}

// awaitByte locks a byte exclusively as soon as it is free.
func (l *fileLock) awaitByte(ctx context.Context, at int64) error {
	for {
		if err := l.lockBytes(unix.F_WRLCK, at, 1, false); !errors.Is(err, errLocked) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("lock %s: %w: %w", l.path, errLocked, context.Cause(ctx))
		case <-time.After(lockPoll):
		}
	}
}

// nameKey is the key under which a reference is claimed.
func nameKey(ref Reference) Digest { return Digest(ref.String()) }

// Claim keeps [Store.Evict] from removing documents or layers, whether or not they are here yet.
// [Session.PutBlob] and [Session.Layer] claim theirs.
func (x *Session) Claim(digests ...Digest) error { return x.lock.claim(digests...) }

// Evict removes the images that choose accepts, unless they are held or claimed, and all layers that
// nothing uses. It waits for the sessions of [Store.Begin], but not for those of [Store.BeginClaiming].
// The room is free when it returns.
func (s *Store) Evict(ctx context.Context, choose func(*Image) bool) (removed Removed, err error) {
	if _, err := os.Lstat(s.dir); errors.Is(err, fs.ErrNotExist) {
		return removed, nil
	}
	lock, err := waitLock(ctx, s.lockPath(), unix.LOCK_SH)
	if err != nil {
		return removed, fmt.Errorf("remove images: %w", err)
	}
	defer lock.release()
	for _, at := range []int64{evictorByte, readersByte} {
		if err := lock.awaitByte(ctx, at); err != nil {
			return removed, fmt.Errorf("remove images: %w", err)
		}
	}
	e := eviction{store: s, lock: lock, seized: map[Digest]bool{}}
	if err = e.untag(choose); err == nil {
		err = e.moveAway()
	}
	err = errors.Join(err, lock.lockBytes(unix.F_UNLCK, readersByte, 0, false)) // containers can start meanwhile
	for _, path := range e.gone {
		err = errors.Join(err, os.RemoveAll(path))
	}
	if len(e.gone) > 0 { // some file systems count the room as free only afterwards
		err = errors.Join(err, atomicfile.SyncFS(s.dir))
	}
	if err != nil {
		return e.removed, fmt.Errorf("remove images: %w", err)
	}
	return e.removed, nil
}

// eviction is one run of Evict.
type eviction struct {
	store   *Store
	lock    *fileLock
	seized  map[Digest]bool // documents and layers that go unless they are live
	gone    []string        // in tmp
	removed Removed
}

// untag removes the names of the chosen images, and seizes their documents.
func (e *eviction) untag(choose func(*Image) bool) error {
	refs, err := e.store.references()
	if err != nil {
		return err
	}
	var chosen []use
	for _, ref := range refs {
		img, err := e.store.load(ref)
		if err != nil || !choose(img) { // moveAway reports an image that can't be read
			continue
		}
		if e.lock.seize(nameKey(ref)) && e.lock.seize(img.ConfigID) {
			chosen = append(chosen, use{ref: ref, img: img})
		}
	}
	holders, err := e.store.holdersByConfig()
	if err != nil {
		return err
	}
	for _, u := range chosen {
		rec, _, err := e.store.record(u.ref)
		if err != nil || rec.Config != u.img.ConfigID || len(holders[rec.Config]) > 0 {
			continue
		}
		if err := atomicfile.Remove(e.store.refPath(u.ref)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		e.removed.Untagged = append(e.removed.Untagged, u.ref.String())
		for _, document := range []Digest{rec.Digest, rec.Manifest, rec.Config} {
			e.seized[document] = e.lock.seize(document)
		}
	}
	return nil
}

// moveAway renames what is seized and not live, so that no half of it can be found under its name.
func (e *eviction) moveAway() error {
	live, err := e.store.live()
	if err != nil {
		return err
	}
	layers, err := e.store.layerKeys()
	if err != nil {
		return err
	}
	for _, key := range layers {
		if !live[key] {
			e.seized[key] = e.lock.seize(key)
		}
	}
	if live, err = e.store.live(); err != nil { // a session may have ended before its claims were tried
		return err
	}
	for _, sub := range []string{"layers", "blobs/sha256", "blueprints", "signatures", "locks"} {
		entries, err := os.ReadDir(filepath.Join(e.store.dir, sub))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, entry := range entries {
			if key := keyOf(entry.Name()); !e.seized[key] || live[key] {
				continue
			}
			away := filepath.Join(e.store.dir, "tmp", fmt.Sprintf("gone-%d-%d", time.Now().UnixNano(), len(e.gone)))
			if err := os.Rename(filepath.Join(e.store.dir, sub, entry.Name()), away); err != nil {
				return err
			}
			e.gone = append(e.gone, away)
		}
	}
	return nil
}

// keyOf returns the digest to which a file of the store belongs.
func keyOf(name string) Digest {
	hex, _, _ := strings.Cut(name, ".")
	return Digest(digestPrefix + hex)
}

// layerKeys returns the digests that have anything in layers/.
func (s *Store) layerKeys() (keys []Digest, _ error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "layers"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		keys = append(keys, keyOf(entry.Name()))
	}
	return slices.Compact(keys), nil
}

func (s *Store) holdersByConfig() (map[Digest][]string, error) {
	leases, err := s.leases()
	holders := map[Digest][]string{}
	for holder, l := range leases {
		holders[l.Config] = append(holders[l.Config], holder)
	}
	return holders, err
}

// Inventory is what a store has at one moment.
type Inventory struct {
	Images  []*Image
	Holders map[Digest][]string // by configuration
	// Loose are the layers that go with the last of Images that has them, or at once if none has.
	// The others are claimed, or belong to a held image that has lost its name.
	Loose []Digest
}

// Inventory writes nothing.
func (s *Store) Inventory() (found Inventory, err error) {
	found.Images, err = s.List()
	if err != nil {
		return found, err
	}
	found.Holders, err = s.holdersByConfig()
	if err != nil {
		return found, err
	}
	found.Loose, err = s.layerKeys()
	if err != nil {
		return found, err
	}
	for config := range found.Holders {
		if slices.ContainsFunc(found.Images, func(img *Image) bool { return img.ConfigID == config }) {
			continue
		}
		print, err := s.blueprint(config)
		if err != nil {
			return found, err
		}
		found.Loose = slices.DeleteFunc(found.Loose, func(id Digest) bool { return slices.Contains(print.DiffIDs, id) })
	}
	if fd, err := unix.Open(s.lockPath(), unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil { // else nothing is claimed
		lock := fileLock{s.lockPath(), fd}
		defer lock.release()
		found.Loose = slices.DeleteFunc(found.Loose, func(id Digest) bool { return lock.isByteLocked(claimByte(id)) })
	}
	return found, nil
}
