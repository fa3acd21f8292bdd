package room

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/volume/replica/pool/lent"
)

const (
	// Images are removed from a disk that is fullPercent full, until it is roomyPercent full. The
	// cluster reports a disk at 80 %.
	fullPercent, roomyPercent = 78, 72
	// justUsed is how long an image is safe after its pull: its unit may be about to start.
	justUsed = 10 * time.Minute
	// removeWait is how long a removal waits for pulls to end.
	removeWait = 10 * time.Second
	// HolderPrefix begins the names under which the cluster holds images.
	HolderPrefix = "cluster-"
)

// Excess returns how many bytes should be freed on the disk of dir; 0: it has room.
func Excess(dir string) int64 {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return 0
	}
	used := int64(disk.Blocks-disk.Bfree) * int64(disk.Bsize)
	percent := (used + int64(disk.Bavail)*int64(disk.Bsize)) / 100
	used -= lent.Bytes(dir)
	if used < fullPercent*percent {
		return 0
	}
	return used - roomyPercent*percent
}

// Make removes images that nothing needs until the disk has room, the longest unused first.
func Make(ctx context.Context, store *image.Store) (image.Removed, error) {
	excess := Excess(store.Dir())
	if excess == 0 {
		return image.Removed{}, nil
	}
	return free(ctx, store, excess, unitFiles(), time.Now())
}

func free(ctx context.Context, store *image.Store, excess int64, units [][]byte, now time.Time) (image.Removed, error) {
	all, err := store.List()
	if err != nil {
		return image.Removed{}, err
	}
	var total int64
	counted := map[image.Digest]bool{}
	for _, img := range all {
		for _, id := range img.DiffIDs {
			if !counted[id] {
				total, counted[id] = total+store.LayerBytes(id), true
			}
		}
	}
	return store.Collect(ctx, image.Collection{All: true, NoWait: true, KeepMax: max(total-excess, 0), Accept: func(img *image.Image, used time.Time) bool {
		canReturn := store.Pulled(img.Ref) != "" && !strings.HasPrefix(img.Ref, archive.Untagged+"@")
		return canReturn && now.Sub(used) > justUsed && !isNamed(img, units)
	}})
}

// unitFiles returns the texts of the machine's own services, and of the cluster's.
func unitFiles() (texts [][]byte) {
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

// isNamed errs on the side of keeping: the name may stand anywhere in a file.
func isNamed(img *image.Image, units [][]byte) bool {
	ref, _ := image.ParseReference(img.Ref) // it is the store's
	name := ref.Repository[strings.LastIndexByte(ref.Repository, '/')+1:]
	if ref.Tag != "latest" {
		name += ":" + ref.Tag
	}
	return slices.ContainsFunc(units, func(text []byte) bool {
		return bytes.Contains(text, []byte(img.Digest)) || ref.Tag != "" && bytes.Contains(text, []byte(name))
	})
}

// Hold holds images for the cluster, by holder, and releases all that it held before.
func Hold(ctx context.Context, store *image.Store, held map[string]string) error {
	holders, failed := store.Holders()
	for holder, ref := range held {
		img, err := store.Resolve(ref)
		if err == nil {
			err = store.Hold(ctx, holder, img)
		}
		failed = errors.Join(failed, err)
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
	units := unitFiles()
	_, err := store.Collect(ctx, image.Collection{All: true, Accept: func(img *image.Image, _ time.Time) bool {
		return slices.Contains(refs, img.Ref) && !isNamed(img, units)
	}})
	return err
}
