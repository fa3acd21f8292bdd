package unit

import (
	"path"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// Volumes are the names of the volumes whose data the unit needs, as far as its file
// says: those of --volume and --mount in a command that calls nsrun, docker or podman, and
// the one that a .volume file makes; or else [Storage.OwnStateVolumes]. Specifiers are still in them:
// a million instances of a template have the same. See [Name.Expand].
func (f *File) Volumes(n Name) []string {
	s := StorageOf(f, n)
	if s.asksStateVolumes() {
		return s.stateVolumes()
	}
	return s.commandVolumes(allMounts)
}

// commandVolumes are the volumes that the unit's commands name.
func (s Storage) commandVolumes(mountsOf func(command string) []docker.Given) []string {
	if s.name.Type() != "service" {
		return nil
	}
	var names []string
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range s.file.Values("Service", key) {
			for _, name := range append(mountedVolumes(mountsOf(v.Text)), createdVolume(v.Text)...) {
				if full, err := s.name.Expand(name); err == nil && docker.IsName(full) && !strings.HasSuffix(full, ".volume") {
					names = appendNew(names, name)
				}
			}
		}
	}
	slices.Sort(names)
	return names
}

// directMounts are the flags --volume and --mount of a command whose own program runs a container.
// Each has the flag's long name.
func directMounts(command string) []docker.Given {
	_, args := startsContainer(command)
	return mountsIn(args)
}

// allMounts is directMounts, also for the containers that a shell or a wrapper starts.
func allMounts(command string) (mounts []docker.Given) {
	for _, r := range runsIn(command) {
		mounts = append(mounts, mountsIn(r.Args)...)
	}
	return mounts
}

func mountsIn(args []string) (mounts []docker.Given) {
	flagsOf(args, func(f *docker.Flag, g docker.Given) {
		if f != nil && (f.Name == "volume" || f.Name == "mount") {
			g.Name = f.Name
			mounts = append(mounts, g)
		}
	})
	return mounts
}

// mountedVolumes are what a container's mounts may call volumes. One that is
// named by its file, such as pgdata.volume, is left to the unit that makes it.
func mountedVolumes(mounts []docker.Given) (names []string) {
	for _, g := range mounts {
		if g.Name == "mount" {
			names = append(names, mountSource(g.Value)...)
		} else if from, _, ok := strings.Cut(g.Value, ":"); ok {
			names = append(names, from)
		}
	}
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

// transient are the trees of a machine that hold no data which a unit would miss on another.
var transient = []string{"/dev", "/etc", "/lib/modules", "/proc", "/run", "/sys", "/tmp", "/usr", "/var/cache", "/var/lock", "/var/log", "/var/run", "/var/tmp"}

// Directories are the absolute paths of its machine in which a unit may keep data, as far as
// its file says: writable bind mounts of its containers, StateDirectory=, ReadWritePaths=,
// BindPaths=, and the arguments of mkdir, unless they are in a volume, or Data=fresh names them. As
// with [File.Volumes], specifiers are still in them. So are the variables that only a machine knows;
// see [IsUnresolved].
func (f *File) Directories(n Name) []string {
	s := StorageOf(f, n)
	return s.withoutFresh(s.writtenDirectories())
}

// writtenDirectories are [File.Directories], and the paths that Data=fresh names.
func (s Storage) writtenDirectories() []string {
	if s.name.Type() != "service" {
		return nil
	}
	var paths []string
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range s.file.Values("Service", key) {
			paths = append(append(paths, writableBinds(v.Text)...), madeDirectories(v.Text)...)
		}
	}
	host := HostPathsOf(s.file)
	for _, name := range host.list("StateDirectory") {
		paths = append(paths, "/var/lib/"+name)
	}
	paths = slices.Concat(paths, host.list("ReadWritePaths"), host.list("BindPaths"))
	var kept []string
	for _, p := range paths {
		p = host.clean(p)
		if strings.HasPrefix(p, "$") { // it may also be a volume, which holds its unit in the same way
			p = "/" + p
		}
		if full, err := s.name.Expand(p); err == nil && HoldsData(full) {
			kept = append(kept, p)
		}
	}
	for _, volume := range s.OwnStateVolumes() {
		dir, _ := StateDirectoryOf(volume)
		kept = slices.DeleteFunc(kept, func(p string) bool { return isWithin(p, dir) })
	}
	slices.Sort(kept)
	return slices.Compact(kept)
}

// HoldsData says whether a clean path may have data, and is not the machine's own state.
func HoldsData(p string) bool {
	within := func(tree string) bool { return strings.HasPrefix(p+"/", tree+"/") }
	return IsDirectory(p) && p != "/" && !slices.ContainsFunc(transient, within)
}

// IsDirectory says whether a place of a unit's data is a path of the machine, and not the name
// of a volume.
func IsDirectory(place string) bool { return strings.HasPrefix(place, "/") }

// writableBinds returns the sources of a container's bind mounts that are not read-only.
func writableBinds(command string) (paths []string) {
	for _, v := range binds(command) {
		if !v.ReadOnly {
			paths = append(paths, v.Source)
		}
	}
	return paths
}

// madeDirectories returns the arguments of a command that runs mkdir.
func madeDirectories(command string) []string {
	if !mayRun(command, "mkdir") {
		return nil
	}
	if _, argv, err := SplitCommand(command); err == nil && path.Base(argv[0]) == "mkdir" {
		return argv[1:]
	}
	return nil
}
