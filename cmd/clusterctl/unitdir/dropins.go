package unitdir

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// systemdDirectories are the directories in which systemd looks for the drop-ins of a unit,
// the most specific first. See "drop-in" in systemd.unit(5).
func systemdDirectories(name unit.Name) []string {
	return append(namedDirectories(name), name.Type()+".d")
}

// namedDirectories are the directories of a name, of its template, and of the name with its
// prefix cut after each dash.
func namedDirectories(name unit.Name) []string {
	dirs := []string{string(name) + ".d"}
	if template, ok := name.Template(); ok {
		dirs = append(dirs, namedDirectories(template)...)
	}
	dash := strings.LastIndexByte(strings.TrimSuffix(name.Prefix(), "-"), '-')
	if dash <= 0 {
		return dirs
	}
	shorter := name.Prefix()[:dash+1]
	if instance, ok := name.Instance(); ok {
		shorter += "@" + instance
	}
	for _, dir := range namedDirectories(unit.Name(shorter + "." + name.Type())) {
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// quadletDirectories are the directories in which podman looks for the drop-ins of a
// Quadlet file, the most specific first.
func quadletDirectories(base string) []string {
	suffix := filepath.Ext(base)
	prefix, instance, templated := strings.Cut(strings.TrimSuffix(base, suffix), "@")
	dirs := []string{base + ".d"}
	if instance != "" {
		dirs = append(dirs, prefix+"@"+suffix+".d")
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != '-' {
			continue
		}
		if templated {
			dirs = append(dirs, prefix[:i+1]+"@"+suffix+".d")
		}
		dirs = append(dirs, prefix[:i+1]+suffix+".d")
	}
	return append(dirs, suffix[1:]+".d")
}

// DropInDirectories are the names of the directories with drop-ins for a unit whose text is
// in a file called base, its own or its template's. A Quadlet file has two lists: podman
// applies its drop-ins first, and systemd then applies those of the generated service.
func DropInDirectories(base string, name unit.Name) [][]string {
	if !container.IsQuadlet(base) {
		return [][]string{systemdDirectories(name)}
	}
	if instance, ok := name.Instance(); ok && isTemplateFile(base) {
		base = instanceFile(base, instance)
	}
	return [][]string{quadletDirectories(base), systemdDirectories(name)}
}

func isTemplateFile(path string) bool { return unit.Name(filepath.Base(path)).IsTemplate() }

// dropIns is what the drop-in directories of one unit hold.
type dropIns struct {
	dirs    []string // the directories that exist
	files   []string // in the order in which they apply
	ignored []string // other files in the directories
}

// findDropIns looks beside a unit's file. Drop-ins apply in the order of their names; of
// several with the same name, the one in the most specific directory counts.
func findDropIns(file string, name unit.Name) (dropIns, error) {
	var found dropIns
	for _, dirs := range DropInDirectories(filepath.Base(file), name) {
		byName := map[string]string{}
		for _, dir := range dirs {
			dir = filepath.Join(filepath.Dir(file), dir)
			if err := found.readDirectory(dir, byName); err != nil {
				return found, err
			}
		}
		for _, base := range slices.Sorted(maps.Keys(byName)) {
			if !isMasked(byName[base]) {
				found.files = append(found.files, byName[base])
			}
		}
	}
	return found, nil
}

func (d *dropIns) readDirectory(dir string, byName map[string]string) error {
	if slices.Contains(d.dirs, dir) {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
		return brokenLink(dir)
	}
	if errors.Is(err, syscall.ENOTDIR) {
		d.ignored = append(d.ignored, dir)
		return nil
	}
	if err != nil {
		return err
	}
	d.dirs = append(d.dirs, dir)
	for _, e := range entries {
		switch base := e.Name(); {
		case isEditorState(base), isVersionControl(base), base == ".gitkeep", base == ".gitignore":
		case !strings.HasSuffix(base, ".conf") || base[0] == '.':
			d.ignored = append(d.ignored, filepath.Join(dir, base))
		case byName[base] == "":
			byName[base] = filepath.Join(dir, base)
		}
	}
	return nil
}

// brokenLink is the error for a path that doesn't exist, if it is a link. The error is not
// fs.ErrNotExist, which callers take to be about the unit's own file.
func brokenLink(path string) error {
	if to, err := os.Readlink(path); err == nil {
		return errors.New(path + " is a link to " + to + ", which doesn't exist")
	}
	return nil
}

// isMasked says whether a file is a link to /dev/null, by which systemd's files are
// switched off.
func isMasked(path string) bool {
	to, err := filepath.EvalSymlinks(path)
	return err == nil && to == os.DevNull
}
