package store

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
