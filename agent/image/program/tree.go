package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const (
	// scratchPrefix begins the names of trees that are being made or removed.
	scratchPrefix = ".scratch-"
	// abandonedAfter is the age at which such a tree is taken to be left by a killed process.
	abandonedAfter = time.Hour
	// justFetched is how long an image is safe after its arrival: a unit or a keeper is about to use it.
	justFetched = 10 * time.Minute
)

// Install makes the tree of an image in dir, named by the image's digest. The tree appears as a whole,
// and is on the disk by then.
func Install(ctx context.Context, store *image.Store, dir string, ref image.Reference) error {
	session, err := store.Begin(ctx) // nothing is removed meanwhile
	if err != nil {
		return err
	}
	defer session.Close()
	img, err := store.Get(ref)
	if err != nil {
		return err
	}
	if len(img.DiffIDs) != 1 {
		return fmt.Errorf("%s has %d layers, so it is not a program", ref, len(img.DiffIDs))
	}
	return installTree(store.LayerDir(img.DiffIDs[0]), filepath.Join(dir, ref.Digest.Hex()))
}

func installTree(layer, root string) error {
	dir := filepath.Dir(root)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(dir, scratchPrefix)
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	t := tree{from: layer, to: scratch}
	if err := filepath.WalkDir(layer, t.add); err != nil {
		return err
	}
	if err := t.sync(); err != nil {
		return err
	}
	err = atomicfile.Rename(scratch, root)
	if errors.Is(err, fs.ErrExist) {
		return nil // another unit has the same program
	}
	return err
}

// tree is being made from a layer.
type tree struct {
	from, to string
	made     []string // the directories and files
}

// add is the fs.WalkDirFunc that puts one entry of the layer into the tree.
func (t *tree) add(from string, e fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	info, err := e.Info()
	if err != nil {
		return err
	}
	name := strings.TrimPrefix(from, t.from)
	to := t.to + name
	switch mode := info.Mode(); {
	case mode.IsDir():
		t.made = append(t.made, to)
		return errors.Join(os.MkdirAll(to, 0o755), os.Chmod(to, 0o755))
	case mode&fs.ModeSymlink != 0:
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(target, to)
	case mode != 0o555 && mode != 0o444:
		return fmt.Errorf(".%s has the mode %v, which no file of a program has", name, mode)
	}
	// The files of a layer have a fixed time, which a link would share. Web servers would then tell
	// browsers that a changed file is the one they have. They also serve files with an execute bit.
	t.made = append(t.made, to)
	return copyFile(from, to, info.Mode())
}

func copyFile(from, to string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Chmod(mode), out.Close())
}

// sync waits for the whole file system only if the tree is large.
func (t *tree) sync() error {
	const singlyMax = 16
	if len(t.made) > singlyMax {
		return atomicfile.SyncFS(t.to)
	}
	for _, name := range t.made {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Installed returns the names of the trees in dir.
func Installed(dir string) (ids []string, _ error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if _, err := image.ParseDigest("sha256:" + e.Name()); err == nil {
			ids = append(ids, e.Name())
		}
	}
	return ids, err
}

// Remove removes some trees, and the images of the programs that were removed before them, unless the
// cluster holds these. So the previous version stays in the store, where a rollback finds it.
func Remove(ctx context.Context, store *image.Store, dir string, ids []string, now time.Time) error {
	recent, err := Installed(dir)
	if err != nil {
		return err
	}
	for _, id := range recent {
		if slices.Contains(ids, id) {
			err = errors.Join(err, removeTree(filepath.Join(dir, id)))
		}
	}
	abandoned, _ := filepath.Glob(filepath.Join(dir, scratchPrefix+"*")) // the pattern is valid
	for _, scratch := range abandoned {
		if info, failed := os.Lstat(scratch); failed == nil && now.Sub(info.ModTime()) > abandonedAfter {
			err = errors.Join(err, os.RemoveAll(scratch))
		}
	}
	isOld := func(img *image.Image, used time.Time) bool {
		return bundle.IsProgramImage(img.Ref) && !slices.Contains(recent, img.Digest.Hex()) && now.Sub(used) > justFetched
	}
	_, failed := store.Collect(ctx, image.Collection{All: true, NoWait: true, Accept: isOld})
	return errors.Join(err, failed)
}

// removeTree takes the name away first, so that half a tree never counts as a program.
func removeTree(root string) error {
	scratch, err := os.MkdirTemp(filepath.Dir(root), scratchPrefix)
	if err != nil {
		return err
	}
	if err := os.Rename(root, filepath.Join(scratch, "old")); err != nil {
		return errors.Join(err, os.Remove(scratch))
	}
	if err := atomicfile.SyncDir(filepath.Dir(root)); err != nil {
		return err
	}
	return os.RemoveAll(scratch)
}
