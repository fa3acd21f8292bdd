package unitfile

import (
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// deployment is the part of a directory that describes units, and does not travel with WorkingDirectory=./.
// Every user of a machine could read its passwords, and a change to any unit would restart the service.
type deployment struct {
	paths   map[string]bool // all of it
	private map[string]bool // environment files and credentials
	own     map[string]bool // those of them that the service gets in another way
}

// findDeployment looks through the directory of a unit file, which names some files. What can't be read
// is reported when the directory is packed.
func findDeployment(root fs.FS, named []container.BundledFile) deployment {
	d := deployment{paths: map[string]bool{}, private: map[string]bool{}, own: map[string]bool{}}
	addPrivate(d.own, ".", named)
	maps.Copy(d.private, d.own)
	_ = fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil, name == ".":
		case e.IsDir() && unitdir.IsToolFile(e.Name()):
			return fs.SkipDir
		case unitdir.IsDropInDirectory(e.Name()) && e.IsDir():
			d.addDropIns(root, name)
			return fs.SkipDir
		case e.IsDir():
		case program.IsEnvFile(name): // only beside the unit file
			d.private[name] = true
		case unitdir.IsUnitFile(e.Name()):
			d.addUnit(root, name, name)
		}
		return nil
	})
	maps.Copy(d.paths, d.private)
	return d
}

func (d deployment) addDropIns(root fs.FS, dir string) {
	d.paths[dir] = true
	entries, _ := fs.ReadDir(root, dir)
	for _, e := range entries {
		if path.Ext(e.Name()) == ".conf" {
			d.addUnit(root, path.Join(dir, e.Name()), strings.TrimSuffix(dir, ".d"))
		}
	}
}

// addUnit adds a file of the unit at a path, and the private files that it names. A file such as
// meson.build only has the name of one.
func (d deployment) addUnit(root fs.FS, file, unitPath string) {
	f := parseUnit(root, file)
	if f == nil || len(f.Sections()) == 0 {
		return
	}
	d.paths[file] = true
	if name, err := unitdir.UnitOf(path.Base(unitPath)); err == nil {
		addPrivate(d.private, path.Dir(unitPath), container.BundledFiles(name, f))
	}
}

// parseUnit returns nil for a file that is no unit file.
func parseUnit(root fs.FS, file string) *unit.File {
	if info, err := fs.Stat(root, file); err != nil || !info.Mode().IsRegular() { // a pipe would block
		return nil
	}
	in, err := root.Open(file)
	if err != nil {
		return nil
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(textfile.NewUnitReader(in), unit.FileMax+1))
	if err != nil {
		return nil
	}
	f, err := unit.Parse(file, text)
	if err != nil {
		return nil
	}
	return f
}

// addPrivate adds the files that only root reads on a machine. named begin in dir.
func addPrivate(to map[string]bool, dir string, named []container.BundledFile) {
	uses := []container.Use{container.Credential, container.DockerEnvironment, container.SystemdEnvironment}
	for _, n := range named {
		if slices.Contains(uses, n.Use) {
			to[path.Join(dir, n.Path)] = true
		}
	}
}

// unused returns the private files that the service doesn't get at all, and might look for.
func (d deployment) unused() (files []string) {
	for _, name := range slices.Sorted(maps.Keys(d.private)) {
		if !d.own[name] && program.IsEnvFile(name) {
			files = append(files, "./"+name)
		}
	}
	return files
}
