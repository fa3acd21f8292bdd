package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Find is Resolve that also takes an image's id, or a prefix of it, as docker
// does. A reference of that name comes first.
func (s *Store) Find(name string) (*Image, error) {
	img, err := s.Resolve(name)
	if !errors.Is(err, ErrNoImage) {
		if _, bad := ParseReference(name); bad == nil {
			return img, err
		}
	}
	refs, byID := s.byID(name)
	if byID != nil {
		return nil, byID
	}
	if len(refs) == 0 {
		return nil, err
	}
	return s.load(refs[0])
}

// byID returns the references that stand for the image whose id begins with name;
// none when name is not an id, an error when it could be several images'.
func (s *Store) byID(name string) ([]Reference, error) {
	prefix := strings.TrimPrefix(name, digestPrefix)
	if prefix == "" || strings.Trim(prefix, "0123456789abcdef") != "" {
		return nil, nil
	}
	all, err := s.references()
	if err != nil {
		return nil, err
	}
	var found []Reference
	var id Digest
	for _, ref := range all {
		rec, _, err := s.record(ref)
		if err != nil || !strings.HasPrefix(rec.Config.Hex(), prefix) {
			continue
		}
		if id != "" && rec.Config != id {
			return nil, fmt.Errorf("image %s: that could be %s or %s; write more of the id", name, id.Short(), rec.Config.Short())
		}
		id, found = rec.Config, append(found, ref)
	}
	return found, nil
}

// Retag makes dst stand for what src stands for.
func (x *Session) Retag(src *Image, dst Reference) error {
	if dst.Digest != "" {
		return fmt.Errorf("tag %s: a name for an image has no digest", dst.Familiar())
	}
	return x.Tag(dst, src.Digest, src.Manifest, src.ConfigID)
}

// aliasSuffix ends the name by which units refer to an image: the name of their .image file.
const aliasSuffix = ".image"

// Alias makes name, such as app.image, stand for a reference from now on.
func (s *Store) Alias(name, ref string) error {
	if !isAlias(name) {
		return fmt.Errorf("%q can't be an alias: write the name of a file that ends in %s", name, aliasSuffix)
	}
	dir := filepath.Join(s.dir, "aliases")
	next := filepath.Join(dir, fmt.Sprintf(".%s.%d", name, os.Getpid()))
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		os.Remove(next) // left by a process that was killed
		if err = os.Symlink(ref, next); err == nil {
			err = atomicfile.Rename(next, filepath.Join(dir, name))
		}
	}
	if err != nil {
		return fmt.Errorf("call image %s %s: %w", ref, name, err)
	}
	return nil
}

// Aliased returns the reference that a name stands for: its own, unless it is an
// alias. An alias that isn't there is [ErrNoImage], unless an image has that name.
func (s *Store) Aliased(name string) (ref string, err error) {
	if !isAlias(name) {
		return name, nil
	}
	ref, err = os.Readlink(filepath.Join(s.dir, "aliases", name))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EINVAL) {
		if _, err := s.Resolve(name); !errors.Is(err, ErrNoImage) {
			return name, nil
		}
		return "", fmt.Errorf("image %s: %w; %s-image.service makes it", name, ErrNoImage, strings.TrimSuffix(name, aliasSuffix))
	}
	return ref, err
}

func isAlias(name string) bool {
	return len(name) > len(aliasSuffix) && strings.HasSuffix(name, aliasSuffix) && !strings.ContainsAny(name, "/:") && name[0] != '.'
}
