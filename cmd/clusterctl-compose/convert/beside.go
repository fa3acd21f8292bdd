package convert

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// besideFile returns the clean source of a mount of a path beside the compose file.
func besideFile(v types.ServiceVolumeConfig) (string, bool) {
	return path.Clean(v.Source), v.Type == types.VolumeTypeBind && !path.IsAbs(v.Source) && !strings.HasPrefix(v.Source, "~")
}

// decidePaths decides about the paths beside the file, for all services together.
func (p *project) decidePaths() {
	project := paths.Project{Name: p.Name, Dir: p.Dir, Uses: map[string][]paths.Use{}, Forced: map[string]paths.Kind{}, Volumes: p.request.Volumes, Withheld: p.withheld()}
	first, users := map[string]compose.Place{}, map[string][]pathUser{}
	project.Obstacle = func(name, volume string) string { return p.obstacle(users[name], volume) }
	for _, file := range p.request.Files {
		abs, _ := filepath.Abs(file) // it has been read
		project.Sources = append(project.Sources, abs)
	}
	for _, s := range p.services {
		for _, v := range s.allMounts(nil) {
			if name, ok := besideFile(v); ok {
				project.Uses[name] = append(project.Uses[name], paths.Use{Target: v.Target, ReadOnly: v.ReadOnly, Writable: v.Volume != nil || p.SaysWritable(s.Name, v.Target)})
				users[name] = append(users[name], pathUser{s, v.Target})
				first[name] = cmp.Or(first[name], s.item("volumes", v.Target))
			}
		}
	}
	for _, s := range p.services {
		s.xCluster.forcePaths(project)
	}
	if len(users) > 0 {
		project.Neighbours = p.neighbours()
	}
	p.paths, p.out.Needs.Seeds = paths.Decide(project)
	for _, name := range slices.Sorted(maps.Keys(p.paths)) {
		p.describe(first[name], name, p.paths[name])
		p.describeCopies(first[name], name, p.paths[name], users[name][0])
	}
}

// describe says what has become of a path.
func (p *project) describe(at compose.Place, name string, d *paths.Path) {
	shown := paths.Shown(name)
	if d.Err != nil {
		what, fix := suggest.Split(d.Err)
		p.fail(at, shown+": "+what, fix)
		return
	}
	if d.Missing && !d.IsFile && (d.Kind == paths.Files || !strings.HasSuffix(name, ".d") && strings.Contains(path.Base(name)[1:], ".")) {
		p.warn(at, shown+" does not exist, so the container gets a directory without its content", "create it, if it is a file or has configuration")
	}
	if len(d.LeftOut) > 0 {
		p.warn(at, shown+" travels without "+strings.Join(d.LeftOut, ", "), "to give a service such a file as a secret, mount it by itself")
	}
	switch d.Kind {
	case paths.Volume:
		p.decide("volume", "%s is kept in %s, since %s; later changes here don't reach it, and what services write stays there", shown, path.Join(d.Volume, d.Sub), d.Why)
	case paths.Secret:
		p.decide("files", "%s travels as a secret, since %s", shown, d.Why)
	case paths.Files:
		p.decide("files", "%s travels with its units, since %s; they can't write to it", shown, d.Why)
		if len(d.Keys) > 0 {
			p.decide("key", "the private key in %s is stored unencrypted; mount it by itself, and it becomes a secret", strings.Join(d.Keys, ", "))
		}
		for _, f := range d.Files {
			f.Path = path.Join(bundledAs(name), f.Path)
			p.files[f.Path] = f
		}
	}
}

var usable = regexp.MustCompile(`^[\w.@+ /-]+$`)

// bundledAs is where a path is beside the units. They can name only paths below their directory.
func bundledAs(name string) string {
	if fs.ValidPath(name) && name != "." && usable.MatchString(name) {
		return name
	}
	return "compose.path." + paths.Slug(name)
}

// mountBeside mounts what has become of a path.
func (m mounter) mountBeside(at compose.Place, name string, v types.ServiceVolumeConfig) {
	switch d := m.p.paths[name]; {
	case d.Err != nil:
		return
	case d.Kind == paths.Secret:
		mode := types.FileMode(d.Files[0].Mode | 0o444)
		m.secretFile(at, m.p.secret(at, "path."+paths.Slug(name), d.Files[0].Content), types.FileReferenceConfig{Target: v.Target, Mode: &mode})
	case d.Kind == paths.Files:
		if m.mountOwned(at, name, v) {
			return
		}
		v.ReadOnly, v.Bind = true, nil
		m.bind(at, "./"+bundledAs(name), v)
	default: // a directory of the host is filled from the image only if a named volume binds it
		m.checkSeedOwner(at, name, v)
		v.Volume = &types.ServiceVolumeVolume{NoCopy: !m.isFilled(v), Subpath: d.Sub}
		m.volume(at, d.Volume, v)
	}
}

// withInner adds a mount for each volume that is inside a mounted path, unless another mount covers it.
func (m mounter) withInner(mounts []types.ServiceVolumeConfig) []types.ServiceVolumeConfig {
	for _, v := range mounts {
		name, ok := besideFile(v)
		if !ok {
			continue
		}
		for _, inner := range paths.Apart(name, m.p.paths) {
			rest, _ := paths.Below(name, inner)
			target := path.Join(v.Target, rest)
			mounts = slices.DeleteFunc(slices.Clone(mounts), func(other types.ServiceVolumeConfig) bool { return other.Type == ofImage && other.Target == target })
			if !slices.ContainsFunc(mounts, func(other types.ServiceVolumeConfig) bool {
				_, nested := paths.Below(v.Target, other.Target)
				_, covers := paths.Below(other.Target, target)
				return nested && other.Type != ofImage && (covers || other.Target == target)
			}) {
				mounts = append(mounts, types.ServiceVolumeConfig{Type: types.VolumeTypeBind, Source: inner, Target: target, ReadOnly: v.ReadOnly})
			}
		}
	}
	return mounts
}

// mountPoints adds the places for other mounts to the files that travel. Those are read-only, so the
// runtime can't create them.
func (m mounter) mountPoints(mounts []types.ServiceVolumeConfig) {
	points := map[string]bool{} // whether it is a file
	for _, v := range mounts {
		name, ok := besideFile(v)
		points[v.Target] = ok && m.p.paths[name].IsFile
	}
	for _, tmpfs := range m.Tmpfs {
		target, _, _ := strings.Cut(tmpfs, ":")
		points[target] = false
	}
	for _, ref := range m.Secrets {
		points[ref.Target] = true
	}
	for _, ref := range m.Configs {
		points[ref.Target] = true
	}
	for _, v := range mounts {
		name, ok := besideFile(v)
		if !ok || m.p.paths[name].Kind != paths.Files {
			continue
		}
		for target, isFile := range points {
			rest, inside := paths.Below(v.Target, target)
			for ; inside && rest != "."; rest, isFile = path.Dir(rest), false {
				f := compose.File{Path: path.Join(bundledAs(name), rest), Mode: 0o644}
				if !isFile {
					f.Mode = fs.ModeDir | 0o755
				}
				if _, exists := m.p.files[f.Path]; !exists {
					m.p.files[f.Path] = f
				}
			}
		}
	}
}
