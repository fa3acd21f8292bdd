package store

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/container/oneoff"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// UnitDir is where clusterd writes the files of its units.
const UnitDir = "/run/systemd/system"

// IsTemporary says that a container is a stand-in or a one-off. It gets no implicit volume, since it
// must not write to the data of the unit beside it; see package implicit.
func IsTemporary(unit string, labels []string) bool {
	return strings.HasPrefix(unit, "cluster-standin-") || slices.Contains(labels, oneoff.Annotation)
}

// KeepsImageVolumes says whether a container that systemd has started gets implicit volumes. That needs
// a unit of the cluster that starts nsrun itself, as clusterd's drop-in shows.
func KeepsImageVolumes(unitDir, unit string, labels []string) bool {
	if unit == "" || IsTemporary(unit, labels) {
		return false
	}
	dropIn, _ := os.ReadFile(filepath.Join(unitDir, unit+".d", "50-clusterd.conf")) // other units have none
	return bytes.Contains(dropIn, []byte(" cleanup --unit "))
}

// Implicit returns the names of the implicit volumes that a unit has here.
func (vs Volumes) Implicit(unit string) []string {
	var names []string
	entries, _ := os.ReadDir(vs.Entry("")) // it does not exist before the first volume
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
