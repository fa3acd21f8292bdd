package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/atomicfile"
	"github.com/clusterd/clusterd/unit/oneoff"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// UnitDir is where clusterd writes the files of its units.
const UnitDir = "/run/systemd/system"

// KeepsImageVolumes says whether a unit's container gets implicit volumes; see package implicit.
// That needs a unit of the cluster that starts nsrun itself, as clusterd's drop-in shows. A stand-in
// and a one-off container are temporary, and must not write to the data of the unit beside them.
func KeepsImageVolumes(unitDir, unit string, labels []string) bool {
	if unit == "" || strings.HasPrefix(unit, "cluster-standin-") || slices.Contains(labels, oneoff.Annotation) {
		return false
	}
	dropIn, _ := os.ReadFile(filepath.Join(unitDir, unit+".d", "50-clusterd.conf")) // other units have none
	return bytes.Contains(dropIn, []byte(" cleanup --unit "))
}

// ImplicitVolumes returns the names of those that a unit has here.
func (d *Dir) ImplicitVolumes(unit string) []string {
	var names []string
	entries, _ := os.ReadDir(d.volume("")) // it does not exist before the first volume
	for _, e := range entries {
		if implicit.IsOf(e.Name(), unit) {
			names = append(names, e.Name())
		}
	}
	return names
}

// HasImplicitVolume says whether a container keeps data that its unit's file does not name.
func (c *Container) HasImplicitVolume() bool {
	return slices.ContainsFunc(c.Volumes, func(v Volume) bool { return implicit.Is(v.Name) })
}

func isTemporaryOfImage(v Volume) bool { return v.Made && v.OfImage }

// WithTemporaryImageVolumes returns the containers that a release before 0.5 has started without their
// implicit volumes. Of a unit's containers, only the one that has run longest is its main process.
func (d *Dir) WithTemporaryImageVolumes(unitDir string) (found []*Container, err error) {
	all, err := d.List()
	seen := map[string]bool{}
	for _, c := range slices.Backward(all) {
		if !c.Running() || seen[c.Unit] {
			continue
		}
		seen[c.Unit] = true
		if slices.ContainsFunc(c.Volumes, isTemporaryOfImage) && KeepsImageVolumes(unitDir, c.Unit, c.Labels) {
			found = append(found, c)
		}
	}
	return found, err
}

// KeepImageVolumes turns the temporary volumes of those containers into implicit ones. A mount
// follows its renamed directory, so the programs run on.
func (d *Dir) KeepImageVolumes(unitDir string) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	containers, err := d.WithTemporaryImageVolumes(unitDir)
	for _, c := range containers {
		if failed := d.keepImageVolumesOf(c); failed != nil {
			err = errors.Join(err, fmt.Errorf("keep the VOLUME paths of %s: %w", c.Unit, failed))
		}
	}
	return err
}

func (d *Dir) keepImageVolumesOf(c *Container) error {
	var unnoted error
	for i, v := range c.Volumes {
		if !isTemporaryOfImage(v) {
			continue
		}
		name := implicit.Name(c.Unit, v.Target)
		if err := d.renameTemporary(v.Name, name); err != nil {
			return err
		}
		v.Name = name
		v.Source = d.volume(name)
		v.Made = false
		c.Volumes[i] = v
		unnoted = errors.Join(unnoted, d.noteShippedBefore(name, c))
	}
	if err := d.syncVolumeNames(); err != nil {
		return err
	}
	err := atomicfile.Write(filepath.Join(d.Container(c.Name), "record"), c.Record.encode(), 0o600)
	return errors.Join(err, unnoted)
}

// renameTemporary sets a volume aside that has the new name already. It is from before a downgrade.
func (d *Dir) renameTemporary(from, to string) error {
	if _, err := os.Lstat(d.volume(from)); errors.Is(err, fs.ErrNotExist) {
		return nil // an interrupted call has renamed it
	}
	if _, pooled := d.Pooled(to); pooled {
		return fmt.Errorf("there is a replicated volume %s already", to)
	}
	err := os.Rename(d.volume(to), d.volume("earlier-"+from[:6]+"-"+to))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(d.volume(from), d.volume(to))
}
