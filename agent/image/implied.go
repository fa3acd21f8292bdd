package image

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// An archive may leave out the parent directories of its entries. They are created
// anyway, owned by root and with ImpliedMode, and so would hide their attributes in
// a lower layer: a /tmp that is open to everybody would be for root only. A layer
// can't correct that by itself, because images put it on top of different layers.
// So an image that needs it gets one more layer on top, with only such directories.

// ImpliedMode is the mode of a directory that no archive describes.
const ImpliedMode = 0o755

// PutImplied notes which directories of a layer its archive left out.
func (f Fresh) PutImplied(dirs []string) error {
	if len(dirs) == 0 {
		return nil
	}
	var w kvfile.Writer
	w.Put("implied", dirs...)
	return os.WriteFile(f.implied(), w.Bytes(), 0o600)
}

func (f Fresh) implied() string { return filepath.Join(f.dir, "implied") }

func (s *Store) impliedPath(diffID Digest) string { return s.LayerDir(diffID) + ".implied" }

// topPath is where an image's layer of directories is, if it needs one.
func (s *Store) topPath(config Digest) string { return s.LayerDir(config) + ".top" }

// stacked is a layer below or above others.
type stacked struct {
	dir     string
	implied map[string]bool
}

func (s *Store) stack(diffIDs []Digest) ([]stacked, error) {
	var layers []stacked
	for _, id := range diffIDs {
		layer := stacked{dir: s.LayerDir(id)}
		data, err := kvfile.ReadFile(s.impliedPath(id))
		if err == nil {
			err = kvfile.Read(data, func(l kvfile.Line) error {
				layer.implied = map[string]bool{}
				for _, dir := range l.Values {
					layer.implied[dir] = true
				}
				return nil
			})
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("layer %s: %w", id.Short(), err)
		}
		layers = append(layers, layer)
	}
	return layers, nil
}

// putTop makes the layer of directories for an image, unless it is there already
// or all of them are right without it.
func (x *Session) putTop(config Digest, diffIDs []Digest) error {
	top := x.store.topPath(config)
	if _, err := os.Lstat(top); err == nil {
		return nil
	}
	layers, err := x.store.stack(diffIDs)
	if err != nil {
		return err
	}
	dirs := map[string]bool{} // with their parents
	for _, layer := range layers {
		for dir := range layer.implied {
			if from, hidden := described(layers, dir); !hidden || from == "" || isPlain(from) {
				continue
			}
			for ; dir != "."; dir = filepath.Dir(dir) {
				dirs[dir] = true
			}
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	tmp, err := os.MkdirTemp(filepath.Join(x.store.dir, "tmp"), "top-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	sorted := slices.Sorted(maps.Keys(dirs))
	for _, dir := range sorted {
		if err := os.Mkdir(filepath.Join(tmp, dir), 0o700); err != nil {
			return err
		}
	}
	for _, dir := range slices.Backward(sorted) { // creating an entry changes its directory's time
		from, _ := described(layers, dir)
		if err := copyAttributes(filepath.Join(tmp, dir), from); err != nil {
			return fmt.Errorf("directory %q: %w", dir, err)
		}
	}
	if err := errors.Join(os.Chmod(tmp, ImpliedMode), atomicfile.SyncFS(tmp), os.Rename(tmp, top)); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(top))
}

// described returns the directory of the topmost layer whose archive describes it,
// "" if none does, and whether it is hidden by layers above that only imply it.
func described(layers []stacked, dir string) (from string, hidden bool) {
	for _, layer := range slices.Backward(layers) {
		path, here, last := layer.dir, true, false
		for part := range strings.SplitSeq(dir, "/") {
			path = filepath.Join(path, part)
			info, err := os.Lstat(path)
			if here = err == nil; !here {
				break
			}
			if !info.IsDir() { // hides all that lower layers have
				return "", hidden
			}
			last = last || isOpaque(path)
		}
		if here && !layer.implied[dir] {
			return path, hidden
		}
		hidden = hidden || here
		if last {
			break
		}
	}
	return "", hidden
}

func isOpaque(dir string) bool {
	for _, attr := range []string{"trusted.overlay.opaque", "user.overlay.opaque"} {
		if n, err := unix.Lgetxattr(dir, attr, nil); err == nil && n > 0 {
			return true
		}
	}
	return false
}

// isPlain says whether a directory looks like one that no archive describes.
func isPlain(dir string) bool {
	var st unix.Stat_t
	err := unix.Lstat(dir, &st)
	attrs, attrsErr := Attributes(dir)
	return err == nil && attrsErr == nil && len(attrs) == 0 &&
		st.Mode&0o7777 == ImpliedMode && int(st.Uid) == os.Geteuid() && int(st.Gid) == os.Getegid()
}

// copyAttributes gives a directory the attributes of another, or those of one that no archive describes.
func copyAttributes(dir, from string) error {
	if from == "" {
		return os.Chmod(dir, ImpliedMode)
	}
	var st unix.Stat_t
	if err := unix.Lstat(from, &st); err != nil {
		return err
	}
	attrs, err := Attributes(from)
	if err != nil {
		return err
	}
	err = errors.Join(unix.Lchown(dir, int(st.Uid), int(st.Gid)), unix.Chmod(dir, uint32(st.Mode)&0o7777))
	for name, value := range attrs {
		if !strings.Contains(name, ".overlay.") {
			err = errors.Join(err, unix.Lsetxattr(dir, name, value, 0))
		}
	}
	return errors.Join(err, unix.UtimesNanoAt(unix.AT_FDCWD, dir, []unix.Timespec{st.Mtim, st.Mtim}, 0))
}
