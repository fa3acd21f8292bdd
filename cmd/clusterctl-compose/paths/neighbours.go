package paths

import (
	"cmp"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/loader"
	"go.yaml.in/yaml/v4"
)

// Neighbour is another project whose directory is beside this one's.
type Neighbour struct{ Name, Dir string }

// ProjectOf returns the project after which the volume of a path is named; empty for other volumes.
func ProjectOf(volume string) string {
	kind, _, _ := strings.Cut(volume, ".")
	if strings.HasSuffix(kind, "_path") || strings.HasSuffix(kind, "_file") {
		return kind[:strings.LastIndex(kind, "_")]
	}
	return ""
}

// Neighbours finds the directories of some projects. One that is marked true has shared a volume
// with this project before, and stays its neighbour on a computer that lacks its directory.
func Neighbours(dir string, projects map[string]bool) (found []Neighbour) {
	if len(projects) == 0 {
		return nil
	}
	parent, dirs := filepath.Dir(dir), map[string]string{}
	entries, _ := os.ReadDir(parent) // see Path.Unshared
	for _, e := range entries {
		if other := filepath.Join(parent, e.Name()); other != dir {
			dirs[projectIn(other)] = other
		}
	}
	for _, name := range slices.Sorted(maps.Keys(projects)) {
		other := cmp.Or(dirs[name], filepath.Join(parent, name))
		if other != dir && (dirs[name] != "" || projects[name]) {
			found = append(found, Neighbour{name, other})
		}
	}
	return found
}

// projectIn returns the name of the project in a directory; empty: it has none.
func projectIn(dir string) string {
	for _, name := range cli.DefaultFileNames {
		if f, err := ReadFile(filepath.Join(dir, name)); err == nil {
			var top struct{ Name string }
			_ = yaml.Unmarshal(f.Content, &top) // its own apply reports that
			return loader.NormalizeProjectName(cmp.Or(top.Name, filepath.Base(dir)))
		}
	}
	return ""
}

// sharedVolume returns the volume in which a neighbour keeps a path; empty: none does.
func (p Project) sharedVolume(name string, isFile bool) string {
	for _, n := range p.Neighbours {
		theirs, _ := filepath.Rel(n.Dir, p.abs(name)) // both are absolute
		// A mount of the common parent would take in the data of every later project.
		swallows := path.Base(name) == ".." && p.Uses[name] == nil
		if volume := volumeName(n.Name, theirs, isFile); !swallows && slices.Contains(p.Volumes, volume) {
			return volume
		}
	}
	return ""
}

// unshared returns the volumes of other projects that may have a path, or a part of it, although
// this project does not mount them.
func (p Project) unshared(name string, d *Path) (volumes []string) {
	shared := p.sharedVolume(name, d.IsFile)
	isOutside := strings.HasPrefix(name, "../")
	if shared == "" && !isOutside {
		return nil
	}
	words, _, _ := strings.Cut(Slug(name), "..")
	for _, volume := range p.Volumes {
		project := ProjectOf(volume)
		if project == "" || project == p.Name || volume == d.Volume {
			continue
		}
		_, slug, _ := strings.Cut(volume, ".")
		alike := isOutside && strings.HasPrefix(slug, words+".") && strings.Contains(slug, "..")
		if volume == shared || alike {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}
