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

// KeptLayers are the writable layers that outlive their containers. A unit has at most one.
type KeptLayers struct{ dir *Dir }

// KeptLayers returns the kept layers of the machine's units.
func (d *Dir) KeptLayers() KeptLayers { return KeptLayers{dir: d} }

// Dir returns the directory for the writable layer of one version of a unit, on an image's layers.
func (k KeptLayers) Dir(unit, version string, layers []string) string {
	key := fnv.New128a()
	key.Write([]byte(version + "\n" + strings.Join(layers, "\n")))
	return k.dir.Path(keptName, unit, fmt.Sprintf("%x", key.Sum(nil)))
}

// Make makes a layer at [KeptLayers.Dir] unless it exists. A new one moves the unit's earlier layer
// to the trash; replaced reports that.
func (k KeptLayers) Make(dir string) (replaced bool, err error) {
	if _, err = os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		replaced, err = k.trash(filepath.Dir(dir))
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

func (k KeptLayers) trash(unitDir string) (moved bool, err error) {
	err = os.Rename(unitDir, k.dir.Path("trash", keptName+"."+NewID()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, atomicfile.SyncDir(k.dir.Path(keptName))
}

// Units lists the units that have a kept layer.
func (k KeptLayers) Units() (units []string, err error) {
	entries, err := os.ReadDir(k.dir.Path(keptName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		units = append(units, e.Name())
	}
	return units, err
}

// Remove deletes a unit's kept layer. One that is in use is an error.
func (k KeptLayers) Remove(unit string) error {
	if strings.Contains(unit, "/") || !strings.HasSuffix(unit, ".service") {
		return fmt.Errorf("%q is not the name of a service", unit)
	}
	if err := k.trashUnused(unit); err != nil {
		return fmt.Errorf("remove the files of %s: %w", unit, err)
	}
	return k.dir.EmptyTrash()
}

func (k KeptLayers) trashUnused(unit string) error {
	unlock, err := k.dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	own, err := k.dir.OfUnit(unit)
	if err != nil {
		return err
	}
	for _, c := range own.Containers {
		if c.Live != nil {
			return fmt.Errorf("its container %s is running; stop the unit first", c.Name)
		}
	}
	_, err = k.trash(k.dir.Path(keptName, unit))
	return err
}
