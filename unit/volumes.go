package unit

import (
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// Volumes are the names of the volumes whose data the unit needs, as far as its file
// says: those of --volume and --mount in a command that is nsrun, docker or podman, and
// the one that a .volume file makes. Specifiers are still in them: a million instances of a
// template have the same. See [Name.Expand].
func (f *File) Volumes(n Name) []string {
	if n.Type() != "service" {
		return nil
	}
	var names []string
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			for _, name := range append(mountedVolumes(v.Text), createdVolume(v.Text)...) {
				if full, err := n.Expand(name); err == nil && docker.IsName(full) && !strings.HasSuffix(full, ".volume") {
					names = appendNew(names, name)
				}
			}
		}
	}
	slices.Sort(names)
	return names
}

// mountedVolumes are what a command that runs a container may call volumes. One that is
// named by its file, such as pgdata.volume, is left to the unit that makes it.
func mountedVolumes(command string) (names []string) {
	_, args := startsContainer(command)
	flagsOf(args, func(f *docker.Flag, g docker.Given) {
		switch {
		case f == nil:
		case f.Name == "volume":
			if from, _, ok := strings.Cut(g.Value, ":"); ok {
				names = append(names, from)
			}
		case f.Name == "mount":
			names = append(names, mountSource(g.Value)...)
		}
	})
	return names
}

func mountSource(mount string) (names []string) {
	for option := range strings.SplitSeq(mount, ",") {
		switch key, value, _ := strings.Cut(option, "="); {
		case key == "type" && value != "volume":
			return nil
		case key == "source" || key == "src":
			names = []string{value}
		}
	}
	return names
}

// createdVolume is the volume that a command "nsrun volume create" makes.
func createdVolume(command string) []string {
	program, args := containerVerb(command)
	if program == "" || len(args) < 3 || args[0] != "volume" || args[1] != "create" {
		return nil
	}
	if name := args[len(args)-1]; !strings.HasPrefix(name, "-") {
		return []string{name}
	}
	return nil
}

// MakesVolume says whether a unit is what a .volume file becomes. It has done its work when
// it has started, and nothing of it runs with the volume.
func MakesVolume(n Name) bool {
	return n.Type() == "service" && strings.HasSuffix(n.Prefix(), "-volume")
}

// SharesVolume says whether a volume's name, as from [File.Volumes], means the same data to this
// unit as to all others that name it. It doesn't for a global unit, for one with Data=fresh, and
// for an instance of a template unless the instance is part of the name: those keep a volume of
// that name on each machine.
func (o *Options) SharesVolume(n Name, volume string) bool {
	if o.Global || o.Fresh || IsDirectory(volume) {
		return false
	}
	_, instance := n.Template()
	return !instance || strings.Contains(volume, "%i") || strings.Contains(volume, "%I")
}
