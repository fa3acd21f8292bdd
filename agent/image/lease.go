package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"

	"github.com/clusterd/clusterd/unit/run"
)

// Hold keeps img from being removed until [Store.Release] with the same holder,
// a container's id. Holding again replaces what was held. The error wraps
// [ErrDamaged] when a removal came first. It does not wait for the disk: no
// container survives a power cut that loses the lease.
func (s *Store) Hold(ctx context.Context, holder string, img *Image) error {
	path, err := s.leasePath(holder)
	if err != nil {
		return err
	}
	lock, err := waitLock(ctx, s.lockPath(), unix.LOCK_SH)
	if err != nil {
		return fmt.Errorf("hold image %s: %w", img.Ref, err)
	}
	defer lock.release()
	if err := errors.Join(lock.claim(img.ConfigID), lock.claim(img.DiffIDs...)); err != nil {
		return fmt.Errorf("hold image %s: %w", img.Ref, err)
	}
	if _, err := os.Lstat(s.blueprintPath(img.ConfigID)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("hold image %s: %w: its configuration was removed", img.Ref, ErrDamaged)
	}
	for _, id := range img.DiffIDs {
		if info, err := os.Lstat(s.LayerDir(id)); err != nil || !info.IsDir() {
			return fmt.Errorf("hold image %s: %w: layer %s was removed", img.Ref, ErrDamaged, id)
		}
	}
	if s.holdName(path, img) {
		return nil
	}
	text := strings.Join([]string{img.Ref, string(img.Digest), string(img.Manifest), string(img.ConfigID)}, " ")
	err = os.Symlink(text, path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
			err = os.Symlink(text, path)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		next := path + ".new"
		os.Remove(next) // left by a process that was killed
		if err = os.Symlink(text, next); err == nil {
			err = os.Rename(next, path)
		}
	}
	if failed, is := errors.AsType[*os.LinkError](err); is {
		err = failed.Err // its text has the whole lease, with three digests
	}
	if err != nil {
		return fmt.Errorf("hold image %s: %w", img.Ref, err)
	}
	return nil
}

// holdName makes the lease a hard link to the file that says what the image's
// reference stands for: that needs no new file and no space, which would cost disk
// work at every start. It reports whether it could, and whether the reference still
// stands for that image.
func (s *Store) holdName(path string, img *Image) bool {
	ref, err := ParseReference(img.Ref)
	if err != nil || os.Link(s.refPath(ref), path) != nil {
		return false
	}
	l, err := readLease(path)
	if err == nil && l == (lease{img.Ref, record{Digest: img.Digest, Manifest: img.Manifest, Config: img.ConfigID}}) {
		return true
	}
	os.Remove(path)
	return false
}

// HoldMounted is Hold for the images that a container mounts besides its own. Their holders are
// HOLDER.1, HOLDER.2 and so on.
func (s *Store) HoldMounted(ctx context.Context, holder string, images []*Image) error {
	for i, img := range images {
		if err := s.Hold(ctx, mountHolder(holder, i+1), img); err != nil {
			return err
		}
	}
	return nil
}

func mountHolder(holder string, n int) string { return holder + "." + strconv.Itoa(n) }

// Release ends what Hold and HoldMounted began, and notes on the images that they were in use
// until now. A holder that holds nothing is not an error.
func (s *Store) Release(holder string) error {
	n := 0
	for s.holds(mountHolder(holder, n+1)) {
		n++
	}
	for ; n > 0; n-- { // backwards, so that the numbers have no gap if this is interrupted
		if err := s.release(mountHolder(holder, n)); err != nil {
			return err
		}
	}
	return s.release(holder)
}

func (s *Store) holds(holder string) bool {
	path, err := s.leasePath(holder)
	if err == nil {
		_, err = os.Lstat(path)
	}
	return err == nil
}

func (s *Store) release(holder string) error {
	path, err := s.leasePath(holder)
	if err != nil {
		return err
	}
	l, readErr := readLease(path)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if readErr == nil { // it was in use up to now
		if ref, err := ParseReference(l.Ref); err == nil {
			_ = os.Chtimes(s.refPath(ref), time.Time{}, time.Now()) // it may be gone
		}
	}
	return nil
}

// Holders returns the holders of images, in no order.
func (s *Store) Holders() ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "leases"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var holders []string
	for _, e := range entries {
		holders = append(holders, e.Name())
	}
	return holders, nil
}

// lease is what a file in leases/ says: it is a hard link to a file in refs/, or a
// symbolic link with the same text as its target. It is made in one call, so it is
// there as a whole or not at all.
type lease struct {
	Ref string
	record
}

func (s *Store) leasePath(holder string) (string, error) {
	if !run.IsTag(holder) {
		return "", fmt.Errorf("%q can't hold an image: use letters, digits, _, . and -", holder)
	}
	return filepath.Join(s.dir, "leases", holder), nil
}

func readLease(path string) (l lease, err error) {
	text, err := os.Readlink(path)
	if errors.Is(err, unix.EINVAL) { // not a symbolic link
		data, err := kvfile.ReadFile(path)
		if err != nil {
			return l, err
		}
		if l.Ref, l.record, err = decodeRef(data); err != nil {
			return l, fmt.Errorf("%w: %s: %w", ErrDamaged, path, err)
		}
		return l, nil
	}
	if err != nil {
		return l, err
	}
	part := strings.Split(text, " ")
	if len(part) != 4 {
		return l, fmt.Errorf("%w: %s: %d words, want 4", ErrDamaged, path, len(part))
	}
	l = lease{part[0], record{Digest: Digest(part[1]), Manifest: Digest(part[2]), Config: Digest(part[3])}}
	if err := l.check(); err != nil {
		return l, fmt.Errorf("%w: %s: %w", ErrDamaged, path, err)
	}
	return l, nil
}

// leases returns what is held, by holder.
func (s *Store) leases() (map[string]lease, error) {
	holders, err := s.Holders()
	if err != nil {
		return nil, err
	}
	held := map[string]lease{}
	for _, holder := range holders {
		l, err := readLease(filepath.Join(s.dir, "leases", holder))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		held[holder] = l
	}
	return held, nil
}
