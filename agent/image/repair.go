package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// MarkDamaged notes that a layer isn't what was unpacked: the next session that needs
// it makes it again. Until then it stays usable, as far as it is.
func (x *Session) MarkDamaged(diffID Digest) error {
	if err := x.store.writeFile(string(damageMarkOf(x.store.LayerDir(diffID))), nil); err != nil {
		return fmt.Errorf("mark layer %s as damaged: %w", diffID.Short(), err)
	}
	return nil
}

// Intact says whether nothing is known to be wrong with img: no layer is marked and
// its blobs are what they should be. An image that isn't sound must be pulled again.
func (s *Store) Intact(img *Image) bool {
	isMarked := func(diffID Digest) bool { return damageMarkOf(s.LayerDir(diffID)).exists() }
	if slices.ContainsFunc(img.DiffIDs, isMarked) {
		return false
	}
	for _, d := range []Digest{img.Digest, img.Manifest, img.ConfigID} {
		if _, err := s.Blob(d); err != nil {
			return false
		}
	}
	return true
}

// damageMark is the path of the file that marks a layer as damaged.
type damageMark string

func damageMarkOf(layerDir string) damageMark { return damageMark(layerDir + ".damaged") }

func (m damageMark) exists() bool {
	_, err := os.Lstat(string(m))
	return err == nil
}

// place gives the finished directory root the layer's name. A damaged layer trades
// places with it in one call, so that a start always finds a layer. The damaged one
// stays next to the new one: containers may have it mounted. It is removed, like all
// files next to a layer, when no image and no container needs that layer any more.
func (s *Store) place(root string, diffID Digest) error {
	dir := s.LayerDir(diffID)
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.Rename(root, dir); err != nil {
			return err
		}
		return damageMarkOf(dir).remove()
	}
	old, err := os.MkdirTemp(filepath.Dir(dir), diffID.Hex()+".old-")
	if err != nil {
		return err
	}
	if err := unix.Rename(root, old); err != nil { // os.Rename won't replace even an empty directory
		return err
	}
	if err := atomicfile.Exchange(old, dir); err != nil {
		return fmt.Errorf("replace damaged layer %s: %w", diffID.Short(), err)
	}
	if err := atomicfile.SyncDir(filepath.Dir(dir)); err != nil { // before the mark goes
		return err
	}
	return damageMarkOf(dir).remove()
}

func (m damageMark) remove() error {
	err := os.Remove(string(m))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
