package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/unitdir"
)

// The names that a directory's files have, in compose's order of preference.
var (
	mainNames     = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideNames = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// IsFile says whether a path is named like a compose file.
func IsFile(path string) bool {
	suffix := strings.ToLower(filepath.Ext(path))
	return (suffix == ".yaml" || suffix == ".yml") && !unitdir.IsDirectory(path)
}

// Found is what a command's arguments have of compose.
type Found struct {
	Files    []string // empty: the arguments are units
	EnvFiles []string // of the directories, if there are several
	Notes    []string // about files that are not read
}

// Find returns the compose files that the arguments stand for. A directory that has units stands
// for those. Arguments in several directories are one project only with overlays.
func Find(args []string, overlays bool) (found Found, err error) {
	if len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool { return !IsFile(arg) && !unitdir.IsDirectory(arg) }) {
		return found, nil // the listing of the units refuses a compose file among them
	}
	for _, arg := range args {
		if names := existing(arg, mainNames); !IsFile(arg) && (len(names) > 0 || len(args) > 1) && hasUnits(arg) {
			return Found{Notes: unreadBeside(args)}, nil
		}
	}
	if !IsFile(args[0]) && len(existing(args[0], mainNames)) == 0 {
		return found, nil
	}
	for _, arg := range args {
		if err := found.add(arg); err != nil {
			return found, err
		}
		if last := found.Files[len(found.Files)-1]; !overlays && filepath.Dir(last) != filepath.Dir(found.Files[0]) {
			return found, fmt.Errorf("%s and %s are in two directories; give one project at a time, or merge them into one with --set NAME or --as NAME", found.Files[0], last)
		}
	}
	if len(args) == 1 {
		found.EnvFiles = nil
	}
	if home := filepath.Dir(args[0]); len(args) == 1 && slices.Contains(mainNames, filepath.Base(args[0])) {
		for _, file := range existing(home, overrideNames) {
			found.Notes = append(found.Notes, fmt.Sprintf("%s is not read, since you named a file; to merge it, name it too, or give the directory", file))
		}
	}
	return found, nil
}

func (f *Found) add(arg string) error {
	first, before := len(f.Files) == 0, len(f.Files)
	if IsFile(arg) {
		if f.Files = append(f.Files, arg); first {
			f.EnvFiles = existing(filepath.Dir(arg), []string{".env"})
		}
		return nil
	}
	for _, names := range [][]string{mainNames, overrideNames} {
		for i, file := range existing(arg, names) {
			if i == 0 {
				f.Files = append(f.Files, file)
			} else {
				f.Notes = append(f.Notes, fmt.Sprintf("%s is not read: %s comes first", file, f.Files[len(f.Files)-1]))
			}
		}
	}
	env := existing(arg, []string{".env"})
	if f.EnvFiles = append(f.EnvFiles, env...); len(f.Files) == before && len(env) == 0 {
		return fmt.Errorf("%s has no compose.yaml, compose.override.yaml or .env; name its files", arg)
	}
	return nil
}

// unreadBeside names the compose files among arguments that are read as units.
func unreadBeside(args []string) (notes []string) {
	for _, file := range Beside(args) {
		notes = append(notes, fmt.Sprintf("%s is not read, since there are unit files, too; to use it instead of them, name it; for both, name it before the directory", file))
	}
	return notes
}

// Beside returns the compose files of the directories among the arguments.
func Beside(args []string) (files []string) {
	for _, arg := range args {
		files = append(files, existing(arg, mainNames)...)
	}
	return files
}

// UsualName stands for all the names that compose finds by itself.
const UsualName = "compose.yaml"

// Identity is the name by which a project remembers its first file, in any checkout.
func Identity(file string) string {
	if name := filepath.Base(file); !slices.Contains(mainNames, name) {
		return name
	}
	return UsualName
}

func existing(dir string, names []string) (files []string) {
	for _, name := range names {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			files = append(files, filepath.Join(dir, name))
		}
	}
	return files
}

func hasUnits(dir string) bool {
	entries, _ := os.ReadDir(dir)
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() && unitdir.IsUnitFile(e.Name()) }) {
		return true
	}
	listing, _ := unitdir.List([]string{dir}, false, nil) // it fails if there are none
	return len(listing.Files[dir]) > 0
}
