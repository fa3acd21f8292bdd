package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Dirs are the state directories of a machine. The zero value has none.
type Dirs struct {
	Root string // of the machine's file system
}

// System returns those of this machine.
func System() Dirs { return Dirs{Root: "/"} }

// places are where systemd keeps a directory: without DynamicUser=, and with it. In the second case,
// public is a link to private.
type places struct{ public, private string }

func (d Dirs) placesOf(volume string) (places, bool) {
	dir, isState := unit.StateDirectoryOf(volume)
	private := filepath.Join(d.privateDir(), strings.TrimPrefix(dir, "/var/lib/"))
	return places{filepath.Join(d.Root, dir), private}, isState && d.Root != ""
}

func (d Dirs) privateDir() string { return filepath.Join(d.Root, "var/lib/private") }

// isLinked says that the public place is systemd's link to the private one.
func (p places) isLinked() bool {
	target, err := os.Readlink(p.public)
	if !filepath.IsAbs(target) {
		target = filepath.Join(filepath.Dir(p.public), target)
	}
	return err == nil && target == p.private
}

// Find returns the directory that has the data which a volume's name stands for; empty if there is
// none. It is an error if that is more than a directory: a copy could not take its place.
func (d Dirs) Find(volume string) (string, error) {
	p, isState := d.placesOf(volume)
	if !isState {
		return "", nil
	}
	dir := p.public
	info, err := os.Lstat(dir)
	if p.isLinked() || errors.Is(err, fs.ErrNotExist) {
		dir = p.private
		info, err = os.Lstat(dir)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", err
	case !info.IsDir():
		return "", fmt.Errorf("%s is a link or a file; make it a directory that has the data", dir)
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return "", err
	}
	return dir, checkNoMount(dir)
}

// checkNoMount returns an error if a file system is mounted at or below a directory.
func checkNoMount(dir string) error {
	mounts, err := mounttable.Read()
	for _, m := range mounts {
		if strings.HasPrefix(m.Point+"/", dir+"/") {
			return fmt.Errorf("another file system is mounted at %s; unmount it, and put its data into the directory", m.Point)
		}
	}
	return err
}

// Remove deletes the directory that [Dirs.Find] has returned, once its data is safe elsewhere. After
// a crash, either all or none of the files are at their place.
func (d Dirs) Remove(volume, dir string) error {
	trash := filepath.Join(filepath.Dir(dir), ".removing."+filepath.Base(dir))
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	if err := atomicfile.Rename(dir, trash); err != nil {
		return err
	}
	p, _ := d.placesOf(volume)
	_ = os.Remove(d.claimFile(volume)) // it holds for no other directory
	return errors.Join(p.unlink(), os.RemoveAll(trash))
}

// unlink removes systemd's link, which it makes again at a start with DynamicUser=.
func (p places) unlink() error {
	if !p.isLinked() {
		return nil
	}
	return os.Remove(p.public)
}

// vacate frees a path for other data. What is there is from an earlier stay of a unit on this machine,
// and may exist nowhere else, so it gets another name. vacate returns that name, if any.
func vacate(path string) (keptAs string, err error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err == nil && info.IsDir() && os.Remove(path) == nil {
		return "", nil // it was empty
	}
	keptAs = path + ".replaced-" + time.Now().UTC().Format("20060102T150405.000")
	return keptAs, atomicfile.Rename(path, keptAs)
}

// prepare frees both places of a directory, and returns the one that a unit uses, and the new names of
// earlier data. If a file system is mounted on that place, it stays.
func (d Dirs) prepare(m Mount) (place string, kept []string, err error) {
	p, isState := d.placesOf(m.Volume)
	if !isState {
		return "", nil, fmt.Errorf("%s is not the volume of a StateDirectory=", m.Volume)
	}
	place = d.point(m)
	if err := errors.Join(p.unlink(), d.makeParent(m)); err != nil {
		return "", nil, err
	}
	for _, path := range []string{p.public, p.private} {
		if path == place && isMountPoint(path) {
			continue
		}
		keptAs, err := vacate(path)
		if err != nil {
			return "", kept, err
		}
		if keptAs != "" {
			kept = append(kept, keptAs)
		}
	}
	return place, kept, nil
}

// makeParent makes the directories above a place as systemd does.
func (d Dirs) makeParent(m Mount) error {
	if m.Private {
		if err := os.MkdirAll(d.privateDir(), 0o700); err != nil {
			return err
		}
	}
	return os.MkdirAll(filepath.Dir(d.point(m)), 0o755)
}
