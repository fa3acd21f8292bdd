package unitdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// Layers are directories that are read as one: each after the first is an overlay, whose files
// replace those of the same name below it. Without any, every directory stands for itself.
type Layers []string

// locate returns the layer that a path is in, and its path from there.
func (ls Layers) locate(path string) (layer int, rest string, ok bool) {
	for i, root := range ls {
		if rest, err := filepath.Rel(root, path); err == nil && filepath.IsLocal(rest) {
			return i, rest, true
		}
	}
	return 0, "", false
}

func (ls Layers) level(path string) int {
	layer, _, _ := ls.locate(path)
	return layer
}

// Beside returns the directories whose files count as being next to a file, the top layer's
// first. They need not exist.
func (ls Layers) Beside(file string) (dirs []string) {
	_, rest, ok := ls.locate(filepath.Dir(file))
	if !ok {
		return []string{filepath.Dir(file)}
	}
	for _, root := range slices.Backward(ls) {
		dirs = append(dirs, filepath.Join(root, rest))
	}
	return dirs
}

// List is the function [List] for the layers. An overlay need not have units, and a drop-in
// there that belongs to no unit is an error: that environment would lack its settings.
func (ls Layers) List(member func(unit.Name) bool) (Listing, error) {
	var real []string
	for i, root := range ls {
		at, err := placeOf(root)
		if err == nil {
			at, err = at.resolved()
		}
		if err != nil {
			return Listing{}, fmt.Errorf("%s: %w", root, err)
		}
		for j, other := range real {
			if within(at.real, other) || within(other, at.real) {
				return Listing{}, fmt.Errorf("%s: it and %s are not separate directories; put an overlay next to the directory that it changes", ls[i], ls[j])
			}
		}
		real = append(real, at.real)
	}
	return list(ls, ls, true, member)
}

// dropCovered leaves out the units that a higher layer replaces, or masks by a link to /dev/null.
func (l *lister) dropCovered(walks []*walk) {
	if len(l.layers) == 0 {
		return
	}
	top := map[string]int{} // the highest layer that has a unit
	key := func(path string) (string, int) {
		layer, rest, _ := l.layers.locate(path)
		name, _ := UnitOf(filepath.Base(path))
		return filepath.Join(filepath.Dir(rest), string(name)), layer
	}
	for _, u := range l.units {
		id, layer := key(u.path)
		top[id] = max(top[id], layer)
	}
	for _, w := range walks {
		w.skipped = slices.DeleteFunc(w.skipped, func(s skip) bool {
			id, layer := key(s.path)
			below, exists := top[id]
			if s.why != masked || !exists || below >= layer {
				return false
			}
			top[id], l.masked[id] = layer, true
			return true
		})
	}
	l.units = slices.DeleteFunc(l.units, func(u *found) bool {
		id, layer := key(u.path)
		if l.masked[id] { // its drop-ins are no orphans
			name, _ := UnitOf(filepath.Base(u.path))
			dropIns, _ := l.layers.findDropIns(u.file, name)
			for _, dir := range dropIns.dirs {
				l.taken[dir] = true
			}
			l.leftOut = append(l.leftOut, dnsNames(name, u.file, dropIns.dirs)...)
		}
		return layer < top[id]
	})
}

// dnsNames returns the names that a masked unit would have, by its file and its drop-ins.
func dnsNames(name unit.Name, file string, dropIns []string) (names []string) {
	if called, ok := name.Called(); ok {
		names = append(names, called)
	}
	files := []string{file}
	for _, dir := range dropIns {
		more, _ := filepath.Glob(filepath.Join(dir, "*.conf")) // a masked unit need not be readable
		files = append(files, more...)
	}
	for _, file := range files {
		text, _ := os.ReadFile(file) // likewise
		if f, err := unit.Parse(file, textfile.Decode(text)); err == nil {
			for _, v := range f.Values("X-Cluster", "Name") {
				names = append(names, strings.ToLower(name.FixPrefix(v.Text)))
			}
		}
	}
	return names
}

// orphanError is the error for a directory of drop-ins in an overlay that no unit reads.
func (l *lister) orphanError(dir place) error {
	file := dir.path
	if files, _ := filepath.Glob(filepath.Join(dir.path, "*.conf")); len(files) > 0 {
		file = files[0] + ":1"
	}
	_, rest, _ := l.layers.locate(dir.path)
	return fmt.Errorf("%s: this drop-in belongs to no unit: there is no %s in %s; name its directory after a unit's file, or delete it",
		file, strings.TrimSuffix(rest, ".d"), strings.Join(l.layers, " or "))
}

// unusedFiles lists the files of overlays that nothing reads, such as a misspelled app.env.
func (l *lister) unusedFiles(listing Listing) (unused []string) {
	known := map[string]bool{}
	for _, path := range slices.Concat(slices.Collect(maps.Values(listing.Skipped))...) {
		known[path] = true
	}
	for _, root := range l.layers[min(1, len(l.layers)):] {
		at, _ := placeOf(root)
		at, _ = at.resolved() // List has done that before
		_ = fs.WalkDir(os.DirFS(root), ".", func(path string, e fs.DirEntry, err error) error {
			switch base := filepath.Base(path); {
			case err != nil || path == ".":
			case base[0] == '.' || IsToolFile(base) || isSpecial(base) || l.travelsWith(filepath.Join(at.real, path)) != nil:
				if e.IsDir() {
					return fs.SkipDir
				}
			case !e.IsDir() && !IsUnitFile(base) && !known[filepath.Join(root, path)] && !l.bundlesAll:
				unused = append(unused, filepath.Join(root, path))
			}
			return nil
		})
	}
	return unused
}

// Files opens the files next to a unit file. No link leads out of its layer's directory.
func (ls Layers) Files(file string) (_ fs.FS, done func(), err error) {
	var all layered
	var roots []*os.Root
	done = func() {
		for _, root := range roots {
			root.Close()
		}
	}
	for _, dir := range ls.Beside(file) {
		root, err := os.OpenRoot(dir)
		if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(file) {
			continue
		} else if err != nil {
			done()
			return nil, nil, err
		}
		roots, all = append(roots, root), append(all, root.FS())
	}
	if len(all) == 1 {
		return all[0], done, nil
	}
	return all, done, nil
}

// LeadsOutside says whether an error of [Layers.Files] is about a link that leads out of the directory.
func LeadsOutside(err error) bool {
	return strings.Contains(err.Error(), "path escapes") // package os does not export that error
}

// layered is several file systems as one, the top layer's first.
type layered []fs.FS

// top returns the highest layer that has a name. A dangling link hides what is below it, too.
func (l layered) top(name string) fs.FS {
	for _, layer := range l {
		if _, err := fs.Lstat(layer, name); !errors.Is(err, fs.ErrNotExist) {
			return layer
		}
	}
	return l[0]
}

func (l layered) Open(name string) (fs.File, error) { return l.top(name).Open(name) }

// Stat doesn't open the file, which may be a pipe.
func (l layered) Stat(name string) (fs.FileInfo, error) { return fs.Stat(l.top(name), name) }

// Lstat and ReadLink implement fs.ReadLinkFS.
func (l layered) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(l.top(name), name) }
func (l layered) ReadLink(name string) (string, error)   { return fs.ReadLink(l.top(name), name) }

// ReadDir merges the directories of that name.
func (l layered) ReadDir(name string) ([]fs.DirEntry, error) {
	byName := map[string]fs.DirEntry{}
	for _, layer := range slices.Backward(l) {
		if info, err := fs.Stat(layer, name); errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
			continue
		}
		entries, err := fs.ReadDir(layer, name)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			byName[e.Name()] = e
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) }), nil
}
