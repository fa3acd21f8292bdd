package store

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// keptName is the directory of the writable layers that outlive their containers, as
// UNIT/KEY/{upper,work}. The key is a directory's name, and a removal begins with a rename. So no power
// cut can pair a layer with another image, or leave a half-deleted one in use.
const keptName = "kept"

// KeptLayer returns the directory for the writable layer of one version of a unit, on an image's layers.
func (d *Dir) KeptLayer(unit, version string, layers []string) string {
	key := fnv.New128a()
	key.Write([]byte(version + "\n" + strings.Join(layers, "\n")))
	return d.Path(keptName, unit, fmt.Sprintf("%x", key.Sum(nil)))
}

// MakeKeptLayer makes a [Dir.KeptLayer] unless it exists. A new one moves the unit's earlier layer
// to the trash; replaced reports that.
func (d *Dir) MakeKeptLayer(dir string) (replaced bool, err error) {
	if _, err = os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		replaced, err = d.trashKept(filepath.Dir(dir))
	}
	if err == nil {
		err = os.MkdirAll(filepath.Dir(dir), 0o700) // a container can leave a setuid program in its layer
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = makeParts(dir)
	}
	if err != nil {
		return replaced, fmt.Errorf("make the container's writable layer: %w", err)
	}
	return replaced, nil
}

func (d *Dir) trashKept(unitDir string) (moved bool, err error) {
	err = os.Rename(unitDir, d.Path("trash", keptName+"."+NewID()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, atomicfile.SyncDir(d.Path(keptName))
}

// UnitsWithKeptLayers lists the units that have a [Dir.KeptLayer].
func (d *Dir) UnitsWithKeptLayers() (units []string, err error) {
	entries, err := os.ReadDir(d.Path(keptName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		units = append(units, e.Name())
	}
	return units, err
}

// RemoveKeptLayer deletes a unit's [Dir.KeptLayer]. One that is in use is an error.
func (d *Dir) RemoveKeptLayer(unit string) error {
	if strings.Contains(unit, "/") || !strings.HasSuffix(unit, ".service") {
		return fmt.Errorf("%q is not the name of a service", unit)
	}
	if err := d.trashUnusedKept(unit); err != nil {
		return fmt.Errorf("remove the files of %s: %w", unit, err)
	}
	return d.EmptyTrash()
}

func (d *Dir) trashUnusedKept(unit string) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	own, err := d.OfUnit(unit)
	if err != nil {
		return err
	}
	for _, c := range own.Containers {
		if c.Live != nil {
			return fmt.Errorf("its container %s is running; stop the unit first", c.Name)
		}
	}
	_, err = d.trashKept(d.Path(keptName, unit))
	return err
}
