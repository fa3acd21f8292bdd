package forecast

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// overlap is a directory of a unit that lies inside or around the volume of another unit's StateDirectory=.
type overlap struct {
	unit, path, volume string
	isAround           bool
}

// warnOfOverlaps names the overlaps that a change brings, whichever of the two units is new.
func (f *forecast) warnOfOverlaps() {
	known := f.before.overlaps()
	byName := func(a, b overlap) int {
		return cmp.Or(cmp.Compare(a.unit, b.unit), cmp.Compare(a.path, b.path), cmp.Compare(a.volume, b.volume))
	}
	for _, o := range slices.SortedFunc(maps.Keys(f.after.overlaps()), byName) {
		if known[o] {
			continue
		}
		where := ", inside"
		if o.isAround {
			where = ", around"
		}
		writes := o.unit + " writes in " + o.path + where
		const rest = ", which it does not share; on one machine, the volume replaces those files while it is mounted; " +
			"give both units the same StateDirectory=, or separate ones"
		f.add(warning("nested", writes+" the volume @@", writes+" the volumes @@", rest), o.volume)
	}
}

func (l layout) overlaps() map[overlap]bool {
	below := map[string][]string{} // the volumes, by each directory that is above theirs
	for name, v := range l.volumes {
		if dir, isState := unit.StateDirectoryOf(name); isState && v.shared {
			for _, above := range stateAncestors(path.Dir(dir)) {
				below[above] = append(below[above], name)
			}
		}
	}
	found := map[overlap]bool{}
	for _, u := range l.units {
		own := stateDirectoriesOf(u, u.Volumes)
		for _, dir := range append(u.expandedDirectories(), own...) {
			for _, above := range stateAncestors(dir) {
				if volume := unit.StateVolume(above); l.volumes[volume].shared && !slices.Contains(own, above) {
					found[overlap{family(u.Name), dir, volume, false}] = true
				}
			}
			if slices.Contains(own, dir) { // of two volumes, the inner one is named
				continue
			}
			for _, volume := range below[dir] {
				if inner, _ := unit.StateDirectoryOf(volume); !slices.Contains(own, inner) {
					found[overlap{family(u.Name), dir, volume, true}] = true
				}
			}
		}
	}
	return found
}

func (u Unit) expandedDirectories() (paths []string) {
	for _, d := range u.directories {
		full, _ := u.Name.Expand(d.path) // unit.File.Directories has tried that
		paths = append(paths, strings.Replace(full, "/var/lib/private/", "/var/lib/", 1))
	}
	return paths
}

// stateAncestors returns a directory and those above it, as far as they are below /var/lib.
func stateAncestors(dir string) (all []string) {
	for ; strings.HasPrefix(dir, "/var/lib/"); dir = path.Dir(dir) {
		all = append(all, dir)
	}
	return all
}
