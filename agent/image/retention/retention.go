package retention

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	// removeWait is how long a removal waits for the programs that read images.
	removeWait = 10 * time.Second
	// HolderPrefix begins the names under which the cluster holds images.
	HolderPrefix = "cluster-"
)

// CanReturn says that an image was pulled or received, and not loaded or tagged on this machine.
func CanReturn(store *image.Store, img *image.Image) bool {
	return store.Pulled(img.Ref) != "" && !strings.HasPrefix(img.Ref, archive.Untagged+"@")
}

// UnitFiles returns the texts of the machine's own services, and of the cluster's.
func UnitFiles() (texts [][]byte) {
	for _, dir := range []string{"/run/systemd/system", "/etc/systemd/system"} {
		paths, _ := filepath.Glob(dir + "/*.service") // the pattern is good
		for _, path := range paths {
			if text, err := os.ReadFile(path); err == nil { // else it is gone, or masked
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// IsNamed errs on the side of keeping: the name may stand anywhere in a file.
func IsNamed(img *image.Image, units [][]byte) bool {
	ref, _ := image.ParseReference(img.Ref) // it is the store's
	name := ref.Repository[strings.LastIndexByte(ref.Repository, '/')+1:]
	if ref.Tag != "latest" {
		name += ":" + ref.Tag
	}
	return slices.ContainsFunc(units, func(text []byte) bool {
		return bytes.Contains(text, []byte(img.Digest)) || ref.Tag != "" && hasName(text, name)
	})
}

// hasName does not take app:15 for app:1.
func hasName(text []byte, name string) bool {
	for {
		_, rest, found := bytes.Cut(text, []byte(name))
		if !found {
			return false
		}
		if len(rest) == 0 || !run.IsTag("x"+string(rest[:1])) {
			return true
		}
		text = rest
	}
}

// Hold holds images for the cluster, by holder, and releases all that it held before.
func Hold(ctx context.Context, store *image.Store, held map[string]string) error {
	holders, failed := store.Holders()
	for _, holder := range slices.Sorted(maps.Keys(held)) {
		img, err := store.Resolve(held[holder])
		if err == nil {
			err = store.Hold(ctx, holder, img)
		}
		failed = cmp.Or(failed, err) // on a full disk, all fail alike
	}
	for _, holder := range holders {
		if strings.HasPrefix(holder, HolderPrefix) && held[holder] == "" {
			failed = errors.Join(failed, store.Release(holder))
		}
	}
	return failed
}

// Remove removes those of some images that nothing needs. They are named with their digests.
func Remove(ctx context.Context, store *image.Store, refs []string) error {
	ctx, cancel := context.WithTimeout(ctx, removeWait)
	defer cancel()
	units := UnitFiles()
	_, err := store.Evict(ctx, func(img *image.Image) bool {
		return slices.Contains(refs, img.Ref) && !IsNamed(img, units)
	})
	return err
}

// Evict is Remove for images that were last used until some time. It also removes the stale caches.
func Evict(ctx context.Context, store *image.Store, refs []string, usedUntil time.Time) (image.Removed, error) {
	ctx, cancel := context.WithTimeout(ctx, removeWait)
	defer cancel()
	for path := range Caches(store, time.Now()) {
		_ = os.Remove(path) // its program may have been quicker
	}
	units := UnitFiles()
	return store.Evict(ctx, func(img *image.Image) bool {
		return slices.Contains(refs, img.Ref) && !img.Pulled.After(usedUntil) && !IsNamed(img, units)
	})
}

// Caches yields the files that only save a download, with their sizes: those of interrupted pulls,
// and restic's lists of backups. It leaves out recent ones, which a program may be using.
func Caches(store *image.Store, now time.Time) iter.Seq2[string, int64] {
	const staleAfter = 10 * time.Minute
	return func(yield func(string, int64) bool) {
		for _, pattern := range []string{"partial/*", "../backup-list-cache/*/*/*/*"} {
			paths, _ := filepath.Glob(filepath.Join(store.Dir(), pattern)) // the patterns are good
			for _, path := range paths {
				info, err := os.Lstat(path)
				isStale := err == nil && info.Mode().IsRegular() && now.Sub(info.ModTime()) > staleAfter
				if isStale && !yield(path, info.Size()) {
					return
				}
			}
		}
	}
}
