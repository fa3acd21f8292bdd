package unit

import (
	"path"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// transient are the trees of a machine that hold no data which a unit would miss on another.
var transient = []string{"/dev", "/etc", "/proc", "/run", "/sys", "/tmp", "/usr", "/var/cache", "/var/lock", "/var/log", "/var/run", "/var/tmp"}

// Directories are the absolute paths of its machine in which a unit may keep data, as far as
// its file says: writable bind mounts of its containers, StateDirectory=, ReadWritePaths=,
// BindPaths=, and the arguments of mkdir. As with [File.Volumes], specifiers are still in them.
func (f *File) Directories(n Name) []string {
	if n.Type() != "service" {
		return nil
	}
	var paths []string
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			paths = append(append(paths, writableBinds(v.Text)...), madeDirectories(v.Text)...)
		}
	}
	for _, name := range f.pathList("StateDirectory") {
		paths = append(paths, "/var/lib/"+name)
	}
	paths = slices.Concat(paths, f.pathList("ReadWritePaths"), f.pathList("BindPaths"))
	var kept []string
	for _, p := range paths {
		if below, ok := strings.CutPrefix(p, "%S/"); ok {
			p = "/var/lib/" + below
		}
		p = path.Clean(p)
		if full, err := n.Expand(p); err == nil && holdsData(full) {
			kept = append(kept, p)
		}
	}
	slices.Sort(kept)
	return slices.Compact(kept)
}

func holdsData(p string) bool {
	within := func(tree string) bool { return strings.HasPrefix(p+"/", tree+"/") }
	return IsDirectory(p) && p != "/" && !strings.Contains(p, "$") && !slices.ContainsFunc(transient, within)
}

// IsDirectory says whether a place of a unit's data is a path of the machine, and not the name
// of a volume.
func IsDirectory(place string) bool { return strings.HasPrefix(place, "/") }

// pathList returns the paths of a setting such as BindPaths=, without their prefixes and options.
func (f *File) pathList(key string) (paths []string) {
	for _, v := range f.Values("Service", key) {
		_, words, err := SplitCommand("list " + v.Text) // they are quoted like the arguments of a command
		if err != nil {
			continue
		}
		for _, word := range words[1:] {
			p, _, _ := strings.Cut(strings.TrimLeft(word, "-+"), ":")
			paths = append(paths, p)
		}
	}
	return paths
}

// writableBinds returns the sources of a container's bind mounts that are not read-only.
func writableBinds(command string) (paths []string) {
	read := docker.Reader{Open: func(part string) bool { return strings.ContainsAny(part, "%$") }}
	_, args := startsContainer(command)
	flagsOf(args, func(f *docker.Flag, g docker.Given) {
		var v docker.Volume
		switch { // what nsrun would refuse is reported by Check
		case f == nil:
		case f.Name == "volume":
			v, _ = read.Volume(g.Value)
		case f.Name == "mount":
			v, _, _ = read.Mount(g.Value)
		}
		if v.Source != "" && !v.ReadOnly {
			paths = append(paths, v.Source)
		}
	})
	return paths
}

// madeDirectories returns the arguments of a command that runs mkdir.
func madeDirectories(command string) []string {
	if _, argv, err := SplitCommand(command); err == nil && path.Base(argv[0]) == "mkdir" {
		return argv[1:]
	}
	return nil
}
